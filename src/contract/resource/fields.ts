// SPDX-License-Identifier: Apache-2.0
// Field schemas that several resources share.
import * as z from 'zod'
import type { Columns } from '#base/config/key'
import { snakeCase } from '#base/config/schema'

export const LABEL = z.string().regex(/^[\w.-]{1,128}$/, 'expected 1 to 128 letters, digits, ".", "_" or "-"')

export const SOURCE = z.enum(['cluster', 'file']).describe('"file": defined in the configuration file, and only changed there.')

/** A table whose order means nothing, with the key `first` before the others. */
export const sortedTable = (table: Readonly<Record<string, unknown>>, first: string): Record<string, unknown> =>
  Object.fromEntries(Object.entries(table).sort(([a], [b]) => (a === first || (b !== first && a < b) ? -1 : 1)))

/** Metadata that describes the keys of a configuration table as JSON Schema, so that a form can give each a field. */
export function tableKeys(columns: Columns, omitted: string) {
  const entries = Object.entries(columns).filter(([name]) => name !== omitted)
  return {
    'x-keys': {
      properties: Object.fromEntries(entries.map(([name, column]) => [snakeCase(name), columnSchema(column)])),
      required: entries.filter(([, { presence }]) => presence === 'required').map(([name]) => snakeCase(name)),
    },
  }
}

/** Sizes, durations and numbers get no type, because the configuration accepts both a number and a string for them. */
function columnSchema({ text: description, choices, example, format }: Columns[string]): object {
  if (choices !== undefined) return { description, type: 'string', enum: choices }
  if (typeof example === 'boolean') return { description, type: 'boolean' }
  const described = { description, examples: [JSON.parse(format(example))] }
  if (typeof example === 'string') return { ...described, type: 'string', minLength: 1 }
  return Array.isArray(example) && typeof example[0] === 'string' ? { ...described, type: 'array', items: { type: 'string' } } : described
}
