// SPDX-License-Identifier: Apache-2.0
// Chooses the control for a schema, and converts between JSON values and that control's text. A list has one item per line, and a table
// one name=value. Editing one line never changes the value of another.
import { isJson, isTable, parseExactly, stringifyExactly } from '../api/exact-json.ts'
import type { Schema } from '../docs/open-api.ts'

export type Control = 'text' | 'time' | 'checkbox' | 'select' | 'checkboxes' | 'list' | 'table'

/** A string that would not survive as a line of its own. */
const NEEDS_QUOTES = /^$|^["\s]|\s$|[\p{Cc}\p{Cs}]/u
const ENTRY = /^("(?:[^"\\]|\\.)*"|[^=\n]*?)[ \t]*=\s*(.*)$/s
/** An integer with at most this many values is a choice, like a QoS. */
const INTEGER_CHOICES_MAX = 3

const variantsOf = (schema: Schema): readonly Schema[] =>
  (schema.anyOf ?? schema.oneOf)?.flatMap(variantsOf) ?? [schema.type].flat().map((type) => ({ ...schema, ...(type && { type }) }))
const valuesOf = (schema: Schema): readonly Schema[] => variantsOf(schema).filter(({ type }) => type !== 'null')
const isOnly = (type: string, schema: Schema): boolean => valuesOf(schema).every((variant) => variant.type === type)

export const isNullable = (schema: Schema): boolean => variantsOf(schema).some(({ type }) => type === 'null')

/** The schema of a list's items or of a table's values. */
export function memberOf(schema: Schema): Schema {
  const { items, additionalProperties } = valuesOf(schema).find(({ type }) => type === 'array' || type === 'object') ?? {}
  return items ?? (typeof additionalProperties === 'object' ? additionalProperties : {})
}

export function choicesOf(schema: Schema): readonly unknown[] | undefined {
  const choices = valuesOf(schema).map(({ type, enum: values, const: value, minimum = 0, maximum = Number.POSITIVE_INFINITY }) => {
    if (type === 'boolean') return values ?? [true, false]
    if (type === 'integer' && maximum - minimum < INTEGER_CHOICES_MAX)
      return Array.from({ length: maximum - minimum + 1 }, (_, at) => minimum + at)
    return values ?? (value === undefined ? undefined : [value])
  })
  return choices.includes(undefined) ? undefined : choices.flat()
}

export function controlOf(schema: Schema): Control {
  const types = valuesOf(schema).map(({ type }) => type)
  if (schema.format === 'date-time') return 'time'
  if (isOnly('boolean', schema) && schema.default !== undefined) return 'checkbox'
  if (choicesOf(schema) !== undefined) return 'select'
  if (isOnly('object', schema)) return 'table'
  if (!types.includes('array') || types.includes('object')) return 'text'
  return choicesOf(memberOf(schema)) === undefined ? 'list' : 'checkboxes'
}

/** Where other types are allowed too, a string that reads as JSON is quoted. */
function lineOf(value: unknown, schema: Schema): string {
  const isPlain = typeof value === 'string' && !NEEDS_QUOTES.test(value) && (isOnly('string', schema) || !isJson(value))
  return isPlain ? value : stringifyExactly(value)
}

const parseLine = (line: string, schema: Schema): unknown =>
  (line.startsWith('"') || !isOnly('string', schema)) && isJson(line) ? parseExactly(line) : line

const linesIn = (text: string, separator = /\n/): readonly string[] =>
  text
    .split(separator)
    .map((line) => line.trim())
    .filter((line) => line !== '')

/** A table of strings holds templates and expressions, in which quotes are part of the value. An indented line continues a value. */
function entryText([name, value]: readonly [string, unknown], schema: Schema): string {
  const text = isOnly('string', schema) && typeof value === 'string' ? value.replace(/\r\n?|\n/g, '\n  ') : lineOf(value, schema)
  return `${NEEDS_QUOTES.test(name) || name.includes('=') ? JSON.stringify(name) : name}=${text}`
}

/** `schema` is that of the values. */
export function parseTable(text: string, schema: Schema, stored?: unknown): object {
  const hasStrings = isOnly('string', schema)
  const unchanged = new Map(Object.entries(isTable(stored) ? stored : {}).map((entry) => [entryText(entry, schema).trim(), entry]))
  const entries = linesIn(text, hasStrings ? /\n(?=\S)/ : /\n/).map((line): readonly [string, unknown] => {
    const [, name = '', value] = ENTRY.exec(line) ?? []
    if (value === undefined) throw new Error(`Expected name=value: ${line}`)
    const typed = hasStrings ? value.replace(/\n {1,2}/g, '\n') : parseLine(value, schema)
    return unchanged.get(line) ?? [String(parseLine(name, { type: 'string' })), typed]
  })
  const repeated = entries.find(([name], at) => entries.findIndex(([other]) => other === name) < at)
  if (repeated !== undefined) throw new Error(`The name ${repeated[0]} appears twice.`)
  return Object.fromEntries(entries)
}

export function textOf(value: unknown, control: Control, schema: Schema): string {
  if (value === undefined || value === null) return ''
  if (control === 'table' && isTable(value))
    return Object.entries(value)
      .map((entry) => entryText(entry, memberOf(schema)))
      .join('\n')
  if (control === 'list' || control === 'checkboxes')
    return [value]
      .flat()
      .map((item) => lineOf(item, memberOf(schema)))
      .join('\n')
  // Browsers turn every line break of a control into "\n".
  return isOnly('string', schema) && typeof value === 'string' ? value.replace(/\r\n?/g, '\n') : lineOf(value, schema)
}

/** Undefined for a cleared control. Throws if the text has no meaning; everything else is for the node to validate. */
export function parseText(text: string, control: Control, schema: Schema, stored: unknown): unknown {
  if (isOnly('string', schema)) return text === '' ? undefined : text
  if (text.trim() === '') return undefined
  if (control === 'table') return parseTable(text, memberOf(schema), stored)
  if (control !== 'list' && control !== 'checkboxes') return parseLine(text.trim(), schema)
  const items = linesIn(text).map((line) => parseLine(line, memberOf(schema)))
  return items.length === 1 && valuesOf(schema)[0]?.type !== 'array' ? items[0] : items
}

/** What a cleared control means if its field cannot be left out. Undefined if the schema has no empty value. */
export function emptyValueOf(schema: Schema): unknown {
  const [{ type, minLength = 0, minItems = 0, pattern, enum: values } = {}] = valuesOf(schema)
  if (type === 'string') return minLength === 0 && pattern === undefined && values === undefined ? '' : undefined
  if (type === 'array') return minItems === 0 ? [] : undefined
  return type === 'object' ? {} : undefined
}

/** Points out text that is valid, but often not what was meant. */
export function warningOf(text: string, control: Control, schema: Schema): string | undefined {
  if (control === 'list' && /^[^"{[].*, /m.test(text)) return 'A comma does not separate items. Put each on its own line.'
  const isPadded = control === 'text' && isOnly('string', schema) && schema['x-multiline'] !== true && text !== text.trim()
  return isPadded ? 'The white space at the start or end is part of the value.' : undefined
}
