// SPDX-License-Identifier: Apache-2.0
// Payloads in JSON, described by JSON Schema.
import { stringifyValue } from '#base/value/json'
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { type Payload, type PayloadError, payloadError } from '../payload.ts'
import { type Compilation, type CompiledSchema, parseSchemaJson, type SchemaLanguage, type UsedSchema } from '../schema-language.ts'
import type { WorkBudget } from '../work-budget.ts'
import { Compiler } from './compiler.ts'
import { describeViolation, Evaluation, type Subschema } from './evaluation.ts'
import { findIncompatibility } from './narrowing.ts'
import { SchemaIndex } from './schema-index.ts'
import { draftOf } from './vocabulary.ts'

interface Document {
  readonly text: string
  readonly root: ValueObject
}

class JsonSchema implements CompiledSchema {
  readonly #schema: ValueObject
  readonly #used: ReadonlyMap<string, Document>
  readonly #compiled: Subschema

  constructor(schema: ValueObject, used: ReadonlyMap<string, Document>, compiled: Subschema) {
    this.#schema = schema
    this.#used = used
    this.#compiled = compiled
  }

  check(payload: Payload): PayloadError | undefined {
    const parsed = payload.json()
    if ('problem' in parsed) return parsed
    const violation = new Evaluation(payload.budget).apply(this.#compiled, parsed.value)
    return violation === undefined ? undefined : payloadError('mismatch', describeViolation(violation))
  }

  decode(payload: Payload): Value {
    return (payload.json() as { readonly value: Value }).value
  }

  obstacleFor(later: CompiledSchema, budget: WorkBudget): string | undefined {
    for (const [address, now] of (later as JsonSchema).#used) {
      const before = this.#used.get(address)
      const obstacle = before === undefined || before.text === now.text ? undefined : findIncompatibility(before.root, now.root, budget)
      if (obstacle !== undefined) return `${address}: ${obstacle}`
    }
    return findIncompatibility(this.#schema, (later as JsonSchema).#schema, budget)
  }
}

function* parse(text: string): Compilation<ValueObject> {
  const value = yield* parseSchemaJson(text)
  if (!isValueObject(value)) throw new Error('expected an object')
  return value
}

function* compile(text: string, used: readonly UsedSchema[]): Compilation<CompiledSchema> {
  const schema = yield* parse(text)
  const draft = '$schema' in schema ? draftOf(schema) : 2020
  if (draft === undefined) throw new Error(`$schema: expected draft 4, 6, 7, 2019-09 or 2020-12, not ${stringifyValue(schema['$schema'])}`)
  const index = new SchemaIndex()
  const documents = new Map<string, Document>()
  for (const other of used) {
    const root = yield* parse(other.text)
    documents.set(other.name, { text: other.text, root })
    yield* index.add(other.name, root, draftOf(root) ?? draft)
  }
  const main = yield* index.add('', schema, draft)
  return new JsonSchema(schema, documents, yield* new Compiler(index).compile(main))
}

export const JSON_SCHEMA: SchemaLanguage = { load: async () => compile }
