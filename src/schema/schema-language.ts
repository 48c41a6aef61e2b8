// SPDX-License-Identifier: Apache-2.0
// The interface of schema languages: JSON Schema, Avro and Protobuf. Each has its own folder and an entry in `schema-languages.ts`.
import { parseValue } from '#base/value/json'
import type { Value } from '#base/value/value'
import type { Members } from './members.ts'
import type { Payload, PayloadError } from './payload.ts'
import type { WorkBudget } from './work-budget.ts'

/** Both methods throw LimitExceeded. */
export interface PayloadSchema {
  /** Returns undefined if the payload is valid. */
  check(payload: Payload): PayloadError | undefined
  /** Only for a payload that `check` has accepted. */
  decode(payload: Payload): Value
}

/** A schema that is ready to validate and decode payloads. */
export interface CompiledSchema extends PayloadSchema {
  /** Reads what follows the id in a payload that begins with one, where that is more than the value. */
  readonly framed?: PayloadSchema
  /** Protobuf: reads the named message instead of the first. A string says why it cannot. */
  message?(name: string): CompiledSchema | string
  /** The top-level fields of a decoded value, with their types. Empty unless the schema describes an object. */
  members(): Members
}

export interface ComparisonRules {
  /** JSON Schema: a property may be added to an open content model, although an old payload could have used its name differently. */
  readonly isLenient?: boolean
  /** Protobuf: payloads without message indexes must stay readable too. They hold the first message of the file. */
  readonly hasPlainPayloads?: boolean
}

/** What equal schemas have in common once their names are resolved and their declarations sorted. */
export interface NormalForm {
  readonly isSerialized: boolean
  readonly complete: string
  /** Only what determines the encoding, which is all that can be compared between a text and a serialized schema. */
  readonly encoding: string
}

/** A schema that can be stored and compared. It may use features that the validator lacks. */
export interface ParsedSchema {
  /** A mistake that other registries tolerate, so that an import must too. */
  readonly defect?: string | undefined
  /** Why `later` can't read all that was written by this schema; undefined when it can. `later` is of the same language. Throws LimitExceeded. */
  obstacleFor(later: ParsedSchema, budget: WorkBudget, rules: ComparisonRules): string | undefined
  /** The binary form in base64, if the language has one. */
  serialize?(): Compilation<string>
  /** The text of a schema that was given in its binary form. Undefined if no text can express it. */
  print?(): Compilation<string | undefined>
  /** Absent if the canonical form leaves nothing to normalize. */
  normalForm?(): Compilation<NormalForm>
}

export interface SchemaLanguage {
  /** Imports what the language needs. */
  load(): Promise<SchemaCompiler>
  loadParser(): Promise<SchemaCompiler<ParsedSchema>>
  /** Returns identical text for equivalent spellings of a schema. Accepts invalid schemas too. */
  canonicalForm(text: string): string
}

/** Another schema of the same language, under the name by which a schema uses it. */
export interface UsedSchema {
  readonly name: string
  readonly text: string
}

/** Throws if the schema is invalid. `used` is in dependency order. */
export type SchemaCompiler<Result = CompiledSchema> = (text: string, used: readonly UsedSchema[]) => Compilation<Result>

/** Work that can be suspended. Each step yields its weight: an estimate of the bytes that it has allocated, which also stands for its time. */
export type Compilation<T> = Generator<number, T, void>

/** Compiles without yielding: in a worker thread, or for a small built-in schema. */
export function compileAtOnce<T>(steps: Compilation<T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

/** The weight of a parsed character, and of a compiled keyword, type, field or instruction. */
export const WEIGHT = Object.freeze({ character: 20, element: 256 })

/** The largest payload that can be validated. */
export const PAYLOAD_BYTES_MAX = 1024 * 1024
/** The maximum nesting depth of a payload. */
export const DEPTH_MAX = 100

export function* parseSchemaJson(text: string): Compilation<Value> {
  const parsed = parseValue(text)
  if ('error' in parsed) throw new Error(parsed.error)
  const containers = text.match(/[[{]/g)?.length ?? 0
  yield WEIGHT.character * text.length + (WEIGHT.element / 2) * containers
  return parsed.value
}
