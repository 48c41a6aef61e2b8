// SPDX-License-Identifier: Apache-2.0
// Derives the fields of a form from an operation, and applies the edited ones to an item.
import { type ApiError, sentence } from '../api/admin-api.ts'
import { isTable, stringifyExactly } from '../api/exact-json.ts'
import type { Schema } from '../docs/open-api.ts'
import type { Declaration, Item, ResourceOperation, Schemas } from './declarations.ts'
import { type Control, controlOf, emptyValueOf, isNullable, parseText, textOf } from './field-text.ts'

export interface FormField {
  /** 'order', or 'settings.url' for a known key of a table. */
  readonly id: string
  readonly path: readonly [name: string, key?: string]
  readonly label: string
  readonly schema: Schema
  readonly control: Control
  readonly isRequired: boolean
}

/** By field id. The empty id stands for the form as a whole. */
export type Messages = ReadonlyMap<string, string>

/** A complaint about a table names its keys in the text: "url: expected …", or "tenant 'acme': byte_rate = 7: expected …". */
const KEY_PROBLEM = /^(?:[^:]*': )?([^\s:]+)(?: is missing| = .*?(?=: expected ))?: (.*)$/s
const NEXT_KEY = /(?:; |\n)(?=(?:[^:;]*': )?[^\s:]+(?:: | = | is missing))/

/** 'clientIds' becomes 'Client ids'. */
export const labelOf = (name: string, schema: Schema = {}): string =>
  schema.title ??
  schema['x-title'] ??
  name.charAt(0).toUpperCase() + name.slice(1).replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)

/** The key, the required query parameters and the body of an operation. `refinements` add to the schemas, by field id. */
export function fieldsOf(
  { key, secrets, operations }: Declaration,
  operation: ResourceOperation,
  stored: Item,
  refinements: Schemas = {},
): readonly FormField[] {
  const { params, query, body = {}, required } = operation
  const fieldOf = (path: FormField['path'], declared: Schema, isRequired: boolean): FormField => {
    const id = path.join('.')
    const schema = { ...declared, ...refinements[id] }
    // The keys of a table keep the names that the manual and the configuration file use.
    const label = schema.title ?? path[1] ?? labelOf(id, schema)
    return { id, path, label, schema, control: controlOf(schema), isRequired }
  }
  return [...new Set([...key, ...required.filter((name) => name in query), ...Object.keys(body)])].flatMap((name) => {
    const shown = operations.show?.reply[name] ?? {}
    const declared: Schema = {
      // An update states no defaults, and only a reply tells that a string is a time.
      ...(operation.name === 'update' && { default: (operations.create ?? operations.put)?.body?.[name]?.default }),
      ...(shown.format !== undefined && { format: shown.format }),
      // A query has only strings.
      ...(name in query && shown.type === 'boolean' ? { ...shown, default: false } : (params[name] ?? query[name] ?? body[name])),
      ...(name in params && { minLength: 1 }),
      ...(secrets.includes(name) && { writeOnly: true }),
    }
    const field = fieldOf([name], declared, required.includes(name))
    const keys = field.schema['x-keys']
    if (keys === undefined) return [field]
    // A stored key can have another spelling, or come from another release.
    const others = keys.additionalProperties === false ? [] : Object.keys(stored[name] ?? {})
    return [...new Set([...Object.keys(keys.properties ?? {}), ...others])].map((member) =>
      fieldOf([name, member], keys.properties?.[member] ?? {}, keys.required?.includes(member) ?? false),
    )
  })
}

export function valueIn(item: Item, { path: [name, key] }: FormField): unknown {
  const value = item[name]
  return key === undefined ? value : isTable(value) ? value[key] : undefined
}

/** The text of a field before the user edits it. */
export const storedText = (item: Item, field: FormField): string =>
  textOf(valueIn(item, field) ?? (field.control === 'checkbox' ? field.schema.default : undefined), field.control, field.schema)

/** Applies `texts`, by field id. Every other value stays exactly as it was read, and in its place. */
export function withEdits(
  stored: Item,
  fields: readonly FormField[],
  texts: Messages,
): { readonly item: Item; readonly problems: Messages } {
  const problems = new Map<string, string>()
  const item: Record<string, unknown> = { ...stored }
  for (const field of fields) {
    const { id, path, control, schema, isRequired } = field
    const [name, key] = path
    const text = texts.get(id)
    let value = valueIn(stored, field)
    try {
      if (text !== undefined && text !== storedText(stored, field)) value = parseText(text, control, schema, value)
    } catch (failure) {
      problems.set(id, (failure as Error).message)
    }
    if (value === undefined && isRequired) value = emptyValueOf(schema)
    // The browser enforces `required` on the other controls.
    if (value === undefined && isRequired && control === 'checkboxes') problems.set(id, 'Choose at least one.')
    item[name] = key === undefined ? value : { ...(item[name] as Item | undefined), [key]: value }
  }
  return { item, problems }
}

export const areEqual = (a: unknown, b: unknown): boolean => stringifyExactly(a) === stringifyExactly(b)

/** The body of an update that turns `before` into `after`. A table has only its changed keys, and null for a removed one. */
export function updateOf(before: Item, after: Item, fields: readonly FormField[]): Item {
  const changed = (from: Item, to: Item) => Object.keys({ ...from, ...to }).filter((name) => !areEqual(from[name], to[name]))
  const updates = Object.entries(after).map(([name, value]) => {
    const [stored, schema = {}] = [before[name], fields.find(({ id }) => id === name)?.schema]
    const table = (value ?? {}) as Item
    if (isTable(stored)) return [name, Object.fromEntries(changed(stored, table).map((key) => [key, table[key] ?? null]))]
    if (areEqual(stored, value)) return [name, undefined]
    return [name, value ?? (isNullable(schema) ? null : (schema.default ?? emptyValueOf(schema) ?? null))]
  })
  return Object.fromEntries(updates)
}

/** Assigns each of the node's complaints to the field that it names. */
export function problemsOf({ errors, message: detail }: ApiError, fields: readonly FormField[]): Messages {
  const problems = new Map<string, string>()
  const fieldAt = (path: string) => fields.find(({ id }) => path === id || path.startsWith(`${id}.`) || path.startsWith(`${id}[`))
  const add = (id: string, text: string) => problems.set(id, [problems.get(id) ?? [], sentence(text)].flat().join(' '))
  const table = fields.find(({ path }) => path.length > 1)?.path[0] ?? ''
  for (const { field: place, message } of errors.length > 0 ? errors : [{ field: `body.${table}`, message: detail }]) {
    const path = place.replace(/^\w+\.?/, '')
    const parts = fieldAt(path) === undefined ? message.split(NEXT_KEY) : [message]
    for (const part of parts) {
      const [, key, reason = part] = (fieldAt(path) === undefined && KEY_PROBLEM.exec(part)) || []
      const whole = [path, key].filter(Boolean).join('.')
      const field = fieldAt(whole)
      if (field === undefined) add('', part)
      else add(field.id, memberText(whole.slice(field.id.length)) + reason)
    }
  }
  return problems
}

/** Names the place within a list or table: '.0' is its first item. */
function memberText(path: string): string {
  const [, index, rest] = /^[.[](\d+)\]?\.?(.*)$/s.exec(path) ?? []
  if (index !== undefined) return `item ${Number(index) + 1}${rest ? `, ${rest}` : ''}: `
  return path === '' ? '' : `at ${path.slice(1)}: `
}
