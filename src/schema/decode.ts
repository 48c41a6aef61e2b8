// SPDX-License-Identifier: Apache-2.0
// Turns a payload into a value, with the first of several schema versions that it fits.
//
//   payload := value  |  0x00, id u32, value          The second is what serializers for Kafka write.
import { parseValue } from '#base/value/json'
import { type Decoded, Payload, type PayloadError, payloadError } from './payload.ts'
import type { PayloadFormat } from './payload-formats.ts'
import { type CompiledSchema, PAYLOAD_BYTES_MAX, type PayloadSchema, type UsedSchema } from './schema-language.ts'
import type { SchemaType } from './schema-languages.ts'
import { LimitExceeded } from './work-budget.ts'

export const FRAME_BYTES = 5

/** A version of a stored schema. */
export interface SchemaRef {
  /** Never reused within a cluster. */
  readonly serial: number
}

/** All that is needed to compile a version in another thread. */
export interface SchemaText extends SchemaRef {
  readonly type: SchemaType
  readonly text: string
  readonly used: readonly UsedSchema[]
}

/** The versions to try on a payload. */
export interface Candidates<Schema> {
  /** The version that the payload's first bytes name. */
  readonly framed: Schema | undefined
  /** For the whole payload, the newest first. */
  readonly plain: readonly Schema[]
  /** The Protobuf message to read. By default, it is the one that the payload's first bytes name, or else the file's first. */
  readonly message?: string | undefined
}

/** The stored schemas. A `choice` is the value of a `decode` setting: a format, or else 'auto', 'SUBJECT' or 'SUBJECT:VERSION', each with an optional '#MESSAGE'. */
export interface SchemaCatalog {
  /** The built-in format that the choice names. A subject of the same name takes precedence. */
  formatOf(choice: string): PayloadFormat | undefined
  /** Why nothing can be decoded with the choice. */
  problemWith(choice: string): Promise<string | undefined>
  /** A string says which schema is missing. */
  select(choice: string, topic: string, frameId: number | undefined): Candidates<SchemaRef> | string
  /** Undefined until `compile` has resolved, and after the cache has evicted the version. */
  compiled(version: SchemaRef): CompiledSchema | undefined
  /** A string says why the version is unusable. */
  compile(version: SchemaRef): Promise<CompiledSchema | string>
  /** Throws if a schema that it refers to is gone. */
  textOf(version: SchemaRef): SchemaText
}

export const frameIdOf = (bytes: Buffer, start = 0, end = bytes.length): number | undefined =>
  end - start >= FRAME_BYTES && bytes[start] === 0 ? bytes.readUInt32BE(start + 1) : undefined

const narrowed = (schema: CompiledSchema, message: string): CompiledSchema | string =>
  schema.message?.(message) ?? `only a Protobuf schema has messages such as '${message}'`

/** Narrows the candidates to their message, and drops the versions that lack it. A string says why that leaves none. */
export function withMessage(candidates: Candidates<CompiledSchema>): Candidates<CompiledSchema> | string {
  const { message } = candidates
  if (message === undefined) return candidates
  const framed = candidates.framed && narrowed(candidates.framed, message)
  const all = candidates.plain.map((schema) => narrowed(schema, message))
  const plain = all.filter((schema) => typeof schema !== 'string')
  if (typeof framed === 'object') return { framed, plain }
  if (plain.length > 0) return { framed: undefined, plain }
  return framed ?? (all[0] as string | undefined) ?? { framed, plain }
}

/** Compiles what `select` has returned, and narrows it to its message. A string says why it is unusable. */
export async function compileCandidates(
  catalog: SchemaCatalog,
  selected: Candidates<SchemaRef>,
): Promise<Candidates<CompiledSchema> | string> {
  const plain: CompiledSchema[] = []
  for (const version of selected.framed === undefined ? selected.plain : [...selected.plain, selected.framed]) {
    const compiled = catalog.compiled(version) ?? (await catalog.compile(version))
    if (typeof compiled === 'string') return compiled
    plain.push(compiled)
  }
  return withMessage({ framed: selected.framed && plain.pop(), plain, message: selected.message })
}

/** Takes the result of `withMessage`. Without candidates, the payload must be JSON. */
export function decodePayload(bytes: Buffer, { framed, plain }: Candidates<CompiledSchema>): Decoded {
  if (framed === undefined && plain.length === 0) return parseSchemaless(bytes)
  if (bytes.length > PAYLOAD_BYTES_MAX) return payloadError('limit', `it has more than ${PAYLOAD_BYTES_MAX} bytes`)
  const payload = new Payload(bytes, 0, bytes.length)
  // If that fails, it may be a plain Avro value that begins with these bytes.
  let first = framed && attempt(framed.framed ?? framed, payload.from(FRAME_BYTES))
  if (first !== undefined && 'value' in first) return first
  for (const schema of plain) {
    const decoded = attempt(schema, payload)
    // A version that was cut short might have matched, so no older one may stand in for it.
    if ('value' in decoded || decoded.reason === 'limit') return decoded
    first ??= decoded
  }
  return first as PayloadError
}

function attempt(schema: PayloadSchema, payload: Payload): Decoded {
  try {
    return schema.check(payload) ?? { value: schema.decode(payload) }
  } catch (error) {
    if (error instanceof LimitExceeded) return payloadError('limit', error.message)
    throw error
  }
}

function parseSchemaless(bytes: Buffer): Decoded {
  const parsed = parseValue(bytes)
  if ('value' in parsed) return parsed
  if (parsed.isLimit) return payloadError('limit', parsed.error)
  const id = frameIdOf(bytes)
  return payloadError(
    'malformed',
    id === undefined ? 'it is not JSON, and its topic has no schema' : `there is no schema with the id ${id}`,
  )
}
