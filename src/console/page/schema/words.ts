// SPDX-License-Identifier: Apache-2.0
// What schemas can say, in words: their languages, what becomes of messages that do not fit, and what new versions must fit.
import { indented, isJson } from '../../api/exact-json.ts'

export const SCHEMA_TYPES = [
  ['json', 'JSON Schema'],
  ['avro', 'Avro'],
  ['protobuf', 'Protobuf'],
] as const

/** What a schema is written in. */
export const FORMS: Readonly<Record<string, string>> = {
  json: 'Of draft 6, draft 7, 2019-09 or 2020-12',
  avro: 'A type in JSON',
  protobuf: 'A .proto file. Its first message is the payload',
}

/** Shown in an empty field. */
export const EXAMPLES: Readonly<Record<string, string>> = {
  json: '{\n  "type": "object",\n  "required": ["temp"],\n  "properties": { "temp": { "type": "number" } }\n}',
  avro: '{\n  "type": "record", "name": "Reading",\n  "fields": [{ "name": "temp", "type": "double" }]\n}',
  protobuf: 'syntax = "proto3";\nmessage Reading {\n  double temp = 1;\n}',
}

export const ON_INVALID = [
  ['reject', 'is refused'],
  ['drop', 'is dropped, and nobody is told'],
  ['disconnect', 'ends the connection of its client'],
  ['dead-letter', 'goes to the dead letters'],
  ['count', 'is published all the same, and counted'],
] as const

export const COMPATIBILITIES = [
  ['backward', 'must accept what the one before accepts'],
  ['forward', 'must be readable by those who know the one before'],
  ['full', 'must accept what the one before accepts, and be readable by those who know it'],
  ['backward-transitive', 'must accept what any earlier one accepts'],
  ['forward-transitive', 'must be readable by those who know any earlier one'],
  ['full-transitive', 'must accept what any earlier one accepts, and be readable by those who know it'],
  ['none', 'may say anything'],
] as const

/** The value itself when there are no words for it. */
export const wordsOf = (value: string, all: readonly (readonly [value: string, words: string])[]): string =>
  all.find(([one]) => one === value)?.[1] ?? value

/** JSON that stands in one line, in several; other text as it is. */
export const readable = (schema: string): string => (!schema.includes('\n') && isJson(schema) ? indented(schema) : schema)
