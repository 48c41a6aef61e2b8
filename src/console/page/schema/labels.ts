// SPDX-License-Identifier: Apache-2.0
// Labels and examples for schema formats, invalid-message policies and compatibility levels.
import { indented, isJson } from '../../api/exact-json.ts'

export const SCHEMA_TYPES = [
  ['json', 'JSON Schema'],
  ['avro', 'Avro'],
  ['protobuf', 'Protobuf'],
] as const

/** Input hint for each format. */
export const FORMAT_HINTS: Readonly<Record<string, string>> = {
  json: 'Draft 6, draft 7, 2019-09 or 2020-12',
  avro: 'An Avro schema in JSON',
  protobuf: 'A .proto file. Its first message is the payload',
}

/** Placeholder text for each format. */
export const EXAMPLES: Readonly<Record<string, string>> = {
  json: '{\n  "type": "object",\n  "required": ["temp"],\n  "properties": { "temp": { "type": "number" } }\n}',
  avro: '{\n  "type": "record", "name": "Reading",\n  "fields": [{ "name": "temp", "type": "double" }]\n}',
  protobuf: 'syntax = "proto3";\nmessage Reading {\n  double temp = 1;\n}',
}

export const ON_INVALID = [
  ['reject', 'is rejected'],
  ['drop', 'is silently dropped'],
  ['disconnect', 'disconnects its publisher'],
  ['dead-letter', 'goes to the dead-letter topic'],
  ['count', 'is counted and published anyway'],
] as const

export const COMPATIBILITIES = [
  ['backward', 'must be backward compatible with the previous version'],
  ['forward', 'must be forward compatible with the previous version'],
  ['full', 'must be fully compatible with the previous version'],
  ['backward-transitive', 'must be backward compatible with all earlier versions'],
  ['forward-transitive', 'must be forward compatible with all earlier versions'],
  ['full-transitive', 'must be fully compatible with all earlier versions'],
  ['none', 'are not checked for compatibility'],
] as const

/** Falls back to the raw value if it has no label. */
export const labelOf = (value: string, all: readonly (readonly [value: string, words: string])[]): string =>
  all.find(([one]) => one === value)?.[1] ?? value

/** Pretty-prints single-line JSON and leaves other text unchanged. */
export const prettyPrint = (schema: string): string => (!schema.includes('\n') && isJson(schema) ? indented(schema) : schema)
