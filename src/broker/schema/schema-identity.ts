// SPDX-License-Identifier: Apache-2.0
// Schema sources and their equality, which ignores how a schema is spelled.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseValue } from '#base/value/json'
import type { SchemaType } from '#schema'
import { canonicalJson, DEPTH_MAX, SCHEMA_LANGUAGES } from '#schema'

/** A version of another schema that a schema uses. */
export interface SchemaReference {
  /** What the schema calls it: a type of Avro, the address in a `$ref`, the file of an `import`. */
  readonly name: string
  readonly subject: string
  readonly version: number
}

/** A schema as submitted. */
export interface SchemaSource {
  readonly type: SchemaType
  readonly schema: string
  readonly references: readonly SchemaReference[]
}

/** Escaped as JSON, the text must fit a metadata value of 256 KiB. */
export const SCHEMA_BYTES_MAX = 128 * 1024

/** String literals, comments, words and single characters. */
const PROTOBUF_TOKEN = /"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?|\/\/.*|\w+|\S/g

/** Throws tooLarge or configInvalid for a text that must not be parsed. */
export function demandReadable(schema: string): void {
  if (Buffer.byteLength(schema) > SCHEMA_BYTES_MAX)
    throw new PlatformError(ERROR_CODES.tooLarge, `a schema has at most ${SCHEMA_BYTES_MAX} bytes`)
  if (depthOf(schema) > DEPTH_MAX) throw new PlatformError(ERROR_CODES.configInvalid, `it is nested deeper than ${DEPTH_MAX} levels`)
}

export const referenceKey = (references: readonly SchemaReference[]): string =>
  references
    .map(({ name, subject, version }) => JSON.stringify([name, subject, version]))
    .sort()
    .join()

/** A text that is equal for equal schemas, and for no others. */
export function identityOf({ type, schema, references }: SchemaSource): string {
  return `${type} ${referenceKey(references)} ${SCHEMA_LANGUAGES[type].canonicalForm(schema)}`
}

/** Ignores only whitespace and the order of members. Stored spellings of one schema may have different ids, which they must keep. */
export const spellingOf = ({ type, schema }: SchemaSource): string =>
  type === 'protobuf' ? (schema.match(PROTOBUF_TOKEN) ?? []).join(' ') : plainJson(schema, type)

function plainJson(text: string, type: SchemaType): string {
  const parsed = parseValue(text)
  if ('error' in parsed) return text
  // In Avro, "string" is short for {"type": "string"}.
  return canonicalJson(type === 'avro' && typeof parsed.value === 'string' ? { type: parsed.value } : parsed.value)
}

/** The bracket nesting depth, which is limited to keep parsers from overflowing the stack. */
function depthOf(text: string): number {
  let depth = 0
  let deepest = 0
  for (const character of text.replace(/"(?:[^"\\\n]|\\.)*"?/g, '')) {
    if (character === '{' || character === '[') deepest = Math.max(deepest, ++depth)
    else if (character === '}' || character === ']') depth--
  }
  return deepest
}
