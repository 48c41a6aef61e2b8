// SPDX-License-Identifier: Apache-2.0
// Payloads in JSON, described by JSON Schema.
import { parseValue, stringifyValue } from '#base/value/json'
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { canonicalJson } from '../canonical-json.ts'
import type { Members } from '../members.ts'
import { type Payload, type PayloadError, payloadError } from '../payload.ts'
import {
  type ComparisonRules,
  type Compilation,
  type CompiledSchema,
  type ParsedSchema,
  parseSchemaJson,
  type SchemaLanguage,
  type UsedSchema,
} from '../schema-language.ts'
import type { WorkBudget } from '../work-budget.ts'
import { Comparison } from './compatibility.ts'
import { Compiler } from './compiler.ts'
import type { Located } from './conjuncts.ts'
import { describeViolation, Evaluation, type Subschema } from './evaluation.ts'
import { jsonMembers } from './json-members.ts'
import { SchemaIndex } from './schema-index.ts'
import { draftOf } from './vocabulary.ts'

class JsonSchema implements CompiledSchema {
  readonly #compiled: Subschema
  readonly #root: Located

  constructor(compiled: Subschema, root: Located) {
    this.#root = root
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

  members(): Members {
    return jsonMembers(this.#root)
  }
}

class ParsedJsonSchema implements ParsedSchema {
  readonly #root: Located
  readonly defect: string | undefined

  constructor(root: Located, defect: string | undefined) {
    this.#root = root
    this.defect = defect
  }

  obstacleFor(later: ParsedSchema, budget: WorkBudget, { isLenient = false }: ComparisonRules): string | undefined {
    return new Comparison(budget, isLenient).compare(this.#root, (later as ParsedJsonSchema).#root, '')
  }
}

function* readDocument(text: string): Compilation<ValueObject> {
  const value = yield* parseSchemaJson(text)
  if (typeof value === 'boolean') return { allOf: [value] }
  if (!isValueObject(value)) throw new Error('expected an object')
  return value
}

function* read(text: string, used: readonly UsedSchema[]): Compilation<Located> {
  const schema = yield* readDocument(text)
  const draft = draftOf(schema) ?? 2020
  const index = new SchemaIndex()
  for (const other of used) {
    const root = yield* readDocument(other.text)
    yield* index.add(other.name, root, draftOf(root) ?? draft)
  }
  return { schema, index, resource: yield* index.add('', schema, draft) }
}

function* parse(text: string, used: readonly UsedSchema[]): Compilation<ParsedSchema> {
  const root = yield* read(text, used)
  const dangling = yield* root.index.findDangling(root.resource)
  return new ParsedJsonSchema(root, dangling && `can't resolve reference ${dangling}`)
}

function* compile(text: string, used: readonly UsedSchema[]): Compilation<CompiledSchema> {
  const root = yield* read(text, used)
  const { index, resource } = root
  const { $schema } = resource.root
  if ($schema !== undefined && draftOf(resource.root) === undefined)
    throw new Error(`$schema: expected draft 4, 6, 7, 2019-09 or 2020-12, not ${stringifyValue($schema)}`)
  return new JsonSchema(yield* new Compiler(index).compile(resource), root)
}

function canonicalForm(text: string): string {
  const parsed = parseValue(text)
  return 'error' in parsed ? text : canonicalJson(parsed.value)
}

export const JSON_SCHEMA: SchemaLanguage = { load: async () => compile, loadParser: async () => parse, canonicalForm }
