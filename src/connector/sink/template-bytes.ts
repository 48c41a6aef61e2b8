// SPDX-License-Identifier: Apache-2.0
// Templates whose result replaces a stored value, such as a Redis field or a retained message. An empty string for a missing member would erase that value.
import { parseValue, trimJson } from '#base/value/json'
import { isMisreadNumber } from '#base/value/number'
import { RecordError } from './record-error.ts'
import { utf8Text } from './scalar.ts'
import type { SinkRecord } from './sink.ts'
import { fillTemplate, isWholePayload, type Placeholder, placeholderName, type Template, valueAt } from './template.ts'

/** `place` is set within a JSON object or array. */
type Write = (value: unknown, placeholder: Placeholder, place?: 'quoted' | 'bare') => string

/** Throws a RecordError for a value that is missing or null. */
export function requiredText(value: unknown, placeholder: Placeholder): string {
  if (value === undefined || value === null)
    throw new RecordError(`${placeholderName(placeholder)} is ${value === null ? 'null' : 'missing'}`)
  return utf8Text(value)
}

const nullableText: Write = (value, placeholder) => (value === null ? 'null' : requiredText(value, placeholder))

/** A JSON document can show a missing value: as null, or as nothing within a string. */
export const optionalInJson: Write = (value, placeholder, place) =>
  value !== undefined || place === undefined ? nullableText(value, placeholder) : place === 'bare' ? 'null' : ''

/** Like `fillTemplate`, but binary data that makes up the whole template keeps its bytes, and no value can break out of JSON. */
export function fillBytes(template: Template, record: SinkRecord, write: Write = requiredText): string | Buffer {
  const [placeholder] = template.places
  if (placeholder === undefined || template.places.length > 1 || template.texts.join('') !== '')
    return fillTemplate(template, record, escapingJson(template, record, write))
  const value = valueAt(placeholder, record)
  return Buffer.isBuffer(value) ? value : write(value, placeholder)
}

/** Whether the message removes a retained one, and so has no payload to read. */
export const isDeletion = ({ retain, payload }: SinkRecord): boolean => retain && payload.length === 0

/** The payload that a bridge forwards. The deletion of a retained message stays a deletion. */
export function payloadFor(template: Template | undefined, record: SinkRecord, write?: Write): Buffer {
  if (template === undefined || isDeletion(record)) return record.payload
  return fillPayload(template, record, write)
}

/** By default, throws a RecordError for a missing value. */
export function fillPayload(template: Template, record: SinkRecord, write = nullableText): Buffer {
  const filled = fillBytes(template, record, write)
  return typeof filled === 'string' ? Buffer.from(filled) : filled
}

/** Wraps `write` for one filling of the template. */
function escapingJson({ quotedInJson }: Template, record: SinkRecord, write: Write): Write {
  if (quotedInJson === undefined) return write
  const { payloadType } = record.parent ?? record
  let at = 0
  return (value, placeholder) => {
    const isQuoted = quotedInJson[at++] === true
    const text = write(value, placeholder, isQuoted ? 'quoted' : 'bare')
    if (isQuoted) return JSON.stringify(text).slice(1, -1)
    if (typeof value !== 'string' && !Buffer.isBuffer(value)) return text
    if (payloadType !== undefined && !(payloadType === 'json' && isWholePayload(placeholder))) return JSON.stringify(text)
    // Text that is one JSON value is inserted as that value: a whole payload, or a number from a topic level.
    const parsed = parseValue(text)
    // A payload that is decoded, or declared as JSON, is no guess.
    const isKnown = isWholePayload(placeholder) && (record.parent ?? record).json !== undefined
    if ('value' in parsed) return isKnown || !isMisreadNumber(parsed.value) ? trimJson(text) : JSON.stringify(text)
    if (parsed.isLimit === true) throw new RecordError(`${placeholderName(placeholder)}: ${parsed.error}`)
    return JSON.stringify(text)
  }
}
