// SPDX-License-Identifier: Apache-2.0
// Avro payloads: a single binary-encoded value, without a container file.
import type { Value } from '#base/value/value'
import type { Members } from '../members.ts'
import type { Payload, PayloadError } from '../payload.ts'
import {
  type Compilation,
  type CompiledSchema,
  type ParsedSchema,
  parseSchemaJson,
  type SchemaLanguage,
  type UsedSchema,
  WEIGHT,
} from '../schema-language.ts'
import type { WorkBudget } from '../work-budget.ts'
import { canonicalAvro } from './avro-canonical.ts'
import { AvroDecoder } from './avro-decoder.ts'
import { avroMembers } from './avro-members.ts'
import { AvroReader } from './avro-reader.ts'
import { Resolution } from './avro-resolution.ts'
import { AvroParser, type AvroType } from './avro-types.ts'

class AvroSchema implements CompiledSchema {
  readonly #type: AvroType

  constructor(type: AvroType) {
    this.#type = type
  }

  check(payload: Payload): PayloadError | undefined {
    const { end } = payload
    const reader = new AvroReader(payload)
    if (reader.value(this.#type) && (reader.at === end || reader.fail(`${end - reader.at} bytes follow the value`))) return undefined
    return reader.misfit
  }

  decode(payload: Payload): Value {
    return new AvroDecoder(payload).value(this.#type)
  }

  members(): Members {
    return avroMembers(this.#type)
  }
}

class ParsedAvro implements ParsedSchema {
  readonly #type: AvroType
  readonly defect: string | undefined

  constructor(type: AvroType, defect: string | undefined) {
    this.#type = type
    this.defect = defect
  }

  obstacleFor(later: ParsedSchema, budget: WorkBudget): string | undefined {
    return new Resolution(budget).obstacle(this.#type, (later as ParsedAvro).#type)
  }
}

function* read(text: string, used: readonly UsedSchema[], parser: AvroParser): Compilation<AvroType> {
  for (const other of new Set(used.map((one) => one.text))) yield* read(other, [], parser)
  const { type, elements } = parser.parse(yield* parseSchemaJson(text))
  yield WEIGHT.element * elements
  return type
}

function* parse(text: string, used: readonly UsedSchema[]): Compilation<ParsedSchema> {
  const parser = new AvroParser()
  return new ParsedAvro(yield* read(text, used, parser), parser.findDefect())
}

function* compile(text: string, used: readonly UsedSchema[]): Compilation<CompiledSchema> {
  return new AvroSchema(yield* read(text, used, new AvroParser()))
}

export const AVRO: SchemaLanguage = { load: async () => compile, loadParser: async () => parse, canonicalForm: canonicalAvro }
