// SPDX-License-Identifier: Apache-2.0
// The port of languages in which payloads are described: JSON Schema, Avro, Protobuf. Each has a folder of its own beside this file and a line in `schema-languages.ts`.

/** 'malformed': the payload is none of the format. 'mismatch': it is one, and not what the schema describes. 'limit': to check it would take too long. */
export type MisfitReason = 'malformed' | 'mismatch' | 'limit'

/** What is wrong with a payload. */
export interface Misfit {
  readonly reason: MisfitReason
  /** For the people who make the message. */
  readonly problem: string
}

/** A schema that is ready to be used. */
export interface CompiledSchema {
  /** What is wrong with the payload `bytes[start, end)`; undefined when it fits. Its time is bounded, whatever the payload is. */
  check(bytes: Buffer, start: number, end: number): Misfit | undefined
  /** Checks what follows the id in a payload that begins with one, where that is more than the value. */
  readonly framed?: Pick<CompiledSchema, 'check'>
  /** Why `later` can't read all that was written by this schema; undefined when it can. `later` is of the same language. */
  obstacleFor(later: CompiledSchema): string | undefined
}

export interface SchemaLanguage {
  /** Imports what the language needs. Rejects with platformUnsupported when it is not installed. */
  load(): Promise<SchemaCompiler>
}

/** Another schema of the same language, under the name by which a schema uses it. */
export interface UsedSchema {
  readonly name: string
  readonly text: string
}

/** Throws anything when the text is no schema. In `used`, each stands behind those that it uses itself. */
export type SchemaCompiler = (text: string, used?: readonly UsedSchema[]) => CompiledSchema

/** Larger payloads are not looked at. */
export const PAYLOAD_BYTES_MAX = 1024 * 1024
/** Messages in messages, lists in lists. */
export const DEPTH_MAX = 100

export const misfit = (reason: MisfitReason, problem: string): Misfit => ({ reason, problem })
