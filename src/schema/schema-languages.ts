// SPDX-License-Identifier: Apache-2.0
// All languages in which payloads can be described.
import { AVRO } from './avro/avro-schema.ts'
import { JSON_SCHEMA } from './json/json-schema.ts'
import { PROTOBUF } from './protobuf/protobuf-schema.ts'
import type { SchemaLanguage } from './schema-language.ts'

export const SCHEMA_TYPES = ['json', 'avro', 'protobuf'] as const
export type SchemaType = (typeof SCHEMA_TYPES)[number]

export const SCHEMA_LANGUAGES: Readonly<Record<SchemaType, SchemaLanguage>> = Object.freeze({
  json: JSON_SCHEMA,
  avro: AVRO,
  protobuf: PROTOBUF,
})
