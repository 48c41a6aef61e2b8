// SPDX-License-Identifier: Apache-2.0
// The interface of schema languages: JSON Schema, Avro and Protobuf. Each has its own folder and an entry in `schema-languages.ts`.
import { parseValue } from '#base/value/json'
import type { Value } from '#base/value/value'
import type { Payload, PayloadError } from './payload.ts'
import type { WorkBudget } from './work-budget.ts'

/** Both methods throw LimitExceeded. */
export interface PayloadSchema {
  /** Returns undefined if the payload is valid. */
  check(payload: Payload): PayloadError | undefined
  /** Only for a payload that `check` has accepted. */
  decode(payload: Payload): Value
}

/** A schema that is ready to be used. */
export interface CompiledSchema extends PayloadSchema {
  /** Reads what follows the id in a payload that begins with one, where that is more than the value. */
  readonly framed?: PayloadSchema
  /** Why `later` can't read all that was written by this schema; undefined when it can. `later` is of the same language. Throws LimitExceeded. */
  obstacleFor(later: CompiledSchema, budget: WorkBudget): string | undefined
  /** The binary form in base64, if the language has one. */
  readonly serialize?: () => string
}

export interface SchemaLanguage {
  /** Imports what the language needs. */
  load(): Promise<SchemaCompiler>
}

/** Another schema of the same language, under the name by which a schema uses it. */
export interface UsedSchema {
  readonly name: string
  readonly text: string
}

/** Throws if the schema is invalid. `used` is in dependency order. */
export type SchemaCompiler = (text: string, used: readonly UsedSchema[]) => Compilation<CompiledSchema>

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
