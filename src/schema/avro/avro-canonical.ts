// SPDX-License-Identifier: Apache-2.0
// The canonical form of an Avro schema: one spelling of each name, and plain types as strings. Unlike the specification's Parsing Canonical Form, it
// keeps defaults, documentation and other attributes, because a change to them is a new version.
import { parseValue } from '#base/value/json'
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { canonicalJson } from '../canonical-json.ts'
import { primitiveOf } from './avro-types.ts'

const NAMED_KINDS: readonly unknown[] = ['record', 'error', 'enum', 'fixed']

export function canonicalAvro(text: string): string {
  const parsed = parseValue(text)
  return 'error' in parsed ? text : canonicalJson(canonicalType(parsed.value, ''))
}

function canonicalType(schema: Value | undefined, namespace: string): unknown {
  if (typeof schema === 'string') return primitiveOf(schema)?.kind ?? relativeName(schema, namespace)
  if (Array.isArray(schema)) return schema.map((branch) => canonicalType(branch, namespace))
  if (!isValueObject(schema)) return schema
  const { type, items, values } = schema
  if (type === 'array') return { ...schema, items: canonicalType(items, namespace) }
  if (type === 'map') return { ...schema, values: canonicalType(values, namespace) }
  if (NAMED_KINDS.includes(type)) return canonicalDefinition(schema, namespace)
  return typeof type === 'string' && Object.keys(schema).length === 1 ? canonicalType(type, namespace) : schema
}

function canonicalDefinition(schema: ValueObject, outer: string): unknown {
  const { name, namespace: declared = outer, aliases = [], fields, ...attributes } = schema
  if (typeof name !== 'string' || (typeof declared !== 'string' && declared !== null)) return schema
  const dot = name.lastIndexOf('.')
  const namespace = dot < 0 ? (declared ?? '') : name.slice(0, dot)
  return {
    ...attributes,
    name: name.slice(dot + 1),
    ...(namespace !== outer && { namespace }),
    aliases: sorted(canonicalType(aliases, namespace)),
    fields: Array.isArray(fields) ? fields.map((field) => canonicalField(field, namespace)) : fields,
  }
}

const canonicalField = (field: Value, namespace: string): unknown =>
  isValueObject(field)
    ? { order: 'ascending', ...field, type: canonicalType(field['type'], namespace), aliases: sorted(field['aliases'] ?? []) }
    : field

const sorted = (names: unknown): unknown => (Array.isArray(names) ? names.map((name) => canonicalJson(name)).sort() : names)

/** Shortening names, rather than qualifying them, keeps the form linear in the size of the schema. */
function relativeName(name: string, namespace: string): string {
  const dot = name.lastIndexOf('.')
  return dot === namespace.length && name.startsWith(namespace) ? name.slice(dot + 1) : name
}
