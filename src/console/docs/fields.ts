// SPDX-License-Identifier: Apache-2.0
// Flattens a schema into table rows, one per field, with nested fields following their parent.
import type { OpenApi, Schema } from './open-api.ts'

export interface Field {
  readonly name: string
  /** Nesting level, from 0. */
  readonly depth: number
  readonly type: string
  readonly isRequired: boolean
  readonly text: string
}

/** Schemas can be recursive. */
const DEPTH_MAX = 4
/** Longer enums are listed in the description column, which is wider. */
const VALUES_MAX = 3

export function fieldsOf(document: OpenApi, schema: Schema, depth = 0): readonly Field[] {
  const object = objectIn(document, schema)
  if (object === undefined || depth === DEPTH_MAX) return []
  return Object.entries(object.properties ?? {}).flatMap(([name, property]) => [
    {
      name,
      depth,
      type: typeText(document, property),
      isRequired: object.required?.includes(name) ?? false,
      text: textOf(document, property),
    },
    ...fieldsOf(document, property, depth + 1),
  ])
}

export function resolve({ components }: OpenApi, schema: Schema): Schema {
  const name = schema.$ref?.split('/').pop()
  return name === undefined ? schema : { ...components.schemas[name], ...schema }
}

/** Returns the object schema that `schema` describes directly or as its array item. */
function objectIn(document: OpenApi, schema: Schema): Schema | undefined {
  const { properties, items, allOf, anyOf, ...rest } = resolve(document, schema)
  if (properties !== undefined) return { ...rest, properties }
  // The second form of a risky route's response is its dry run, which the `dryRun` parameter describes.
  const parts = (anyOf?.[1]?.$ref?.endsWith('/DryRun') ? anyOf.slice(0, 1) : (allOf ?? [])).flatMap(
    (part) => objectIn(document, part) ?? [],
  )
  if (parts.length > 0)
    return {
      properties: Object.fromEntries(parts.flatMap((part) => Object.entries(part.properties ?? {}))),
      required: parts.flatMap(({ required = [] }) => required),
    }
  return items && objectIn(document, items)
}

/** A readable type name, such as 'integer', 'list of strings' or '"json" or "hex"'. */
export function typeText(document: OpenApi, schema: Schema): string {
  const { type, enum: values, items, anyOf, oneOf, allOf, format } = resolve(document, schema)
  const alternatives = anyOf ?? oneOf
  if (values !== undefined) return values.length > VALUES_MAX ? 'one of' : values.map((value) => JSON.stringify(value)).join(' or ')
  if (alternatives !== undefined) return [...new Set(alternatives.map((part) => typeText(document, part)))].join(' or ')
  if (allOf?.[0] !== undefined) return typeText(document, allOf[0])
  if (format === 'date-time') return 'time'
  if (items !== undefined) {
    const entry = typeText(document, items)
    return /^\w+$/.test(entry) ? `list of ${entry}s` : `list: ${entry}`
  }
  if (type === undefined) return 'any'
  return typeof type === 'string' ? type : type.length > 3 ? 'any' : type.join(' or ')
}

/** The field's description, followed by its constraints and default. */
export function textOf(document: OpenApi, schema: Schema): string {
  const { description, minimum, maximum, minLength, maxLength, default: fallback, enum: values = [] } = resolve(document, schema)
  // zod gives every integer the safe-integer range, which is not worth showing.
  const isBound = (value: number | undefined): value is number => value !== undefined && Math.abs(value) < Number.MAX_SAFE_INTEGER
  const bounds = [
    isBound(minimum) && isBound(maximum) ? `${minimum} to ${maximum}.` : isBound(minimum) ? `At least ${minimum}.` : '',
    maxLength === undefined ? '' : minLength ? `${minLength} to ${maxLength} characters.` : `At most ${maxLength} characters.`,
    fallback === undefined || fallback === '' ? '' : `Default: ${JSON.stringify(fallback)}.`,
  ]
  const choice = values.length > VALUES_MAX ? `${values.map((value) => `\`${value}\``).join(', ')}.` : ''
  return [choice, description ?? '', ...bounds].filter((part) => part !== '').join(' ')
}
