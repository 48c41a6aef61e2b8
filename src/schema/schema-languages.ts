// SPDX-License-Identifier: Apache-2.0
// All languages in which payloads can be described.
import { SCHEMA_TYPES } from '#base/config/section/payload-schema'
import { AVRO } from './avro/avro-schema.ts'
import { JSON_SCHEMA } from './json/json-schema.ts'
import { PROTOBUF } from './protobuf/protobuf-schema.ts'
import type { SchemaLanguage } from './schema-language.ts'

export { SCHEMA_TYPES }
export type SchemaType = (typeof SCHEMA_TYPES)[number]

export const SCHEMA_LANGUAGES: Readonly<Record<SchemaType, SchemaLanguage>> = Object.freeze({
  json: JSON_SCHEMA,
  avro: AVRO,
  protobuf: PROTOBUF,
})
