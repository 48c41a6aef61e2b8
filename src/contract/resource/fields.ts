// SPDX-License-Identifier: Apache-2.0
// Field schemas that several resources share.
import * as z from 'zod'

export const LABEL = z.string().regex(/^[\w.-]{1,128}$/, 'expected 1 to 128 letters, digits, ".", "_" or "-"')

export const SOURCE = z.enum(['cluster', 'file']).describe('"file": defined in the configuration file, and only changed there.')

/** A table whose order means nothing, with the key `first` before the others. */
export const sortedTable = (table: Readonly<Record<string, unknown>>, first: string): Record<string, unknown> =>
  Object.fromEntries(Object.entries(table).sort(([a], [b]) => (a === first || (b !== first && a < b) ? -1 : 1)))
