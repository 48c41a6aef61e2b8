// SPDX-License-Identifier: Apache-2.0
// Templates whose result replaces a stored value, such as a Redis field or a retained message. An empty string for a missing member would erase that value.
import { RecordError } from './record-error.ts'
import { utf8Text } from './scalar.ts'
import type { SinkRecord } from './sink.ts'
import { fillTemplate, type Place, placeName, type Template, valueAt } from './template.ts'

/** Throws a RecordError for a value that is missing or null. */
export function requiredText(value: unknown, place: Place): string {
  if (value === undefined || value === null) throw new RecordError(`${placeName(place)} is ${value === null ? 'null' : 'missing'}`)
  return utf8Text(value)
}

/** Like `fillTemplate`, but binary data that makes up the whole template keeps its bytes. */
export function fillBytes(template: Template, record: SinkRecord, write = requiredText): string | Buffer {
  const [place] = template.places
  if (place === undefined || template.places.length > 1 || template.texts.join('') !== '') return fillTemplate(template, record, write)
  const value = valueAt(place, record)
  return Buffer.isBuffer(value) ? value : write(value, place)
}

/** The payload that a bridge forwards. The deletion of a retained message stays a deletion. */
export function payloadFor(template: Template | undefined, record: SinkRecord): Buffer {
  if (template === undefined || (record.retain && record.payload.length === 0)) return record.payload
  return fillPayload(template, record)
}

/** Throws a RecordError for a missing value. */
export function fillPayload(template: Template, record: SinkRecord): Buffer {
  const filled = fillBytes(template, record, (value, place) => (value === null ? 'null' : requiredText(value, place)))
  return typeof filled === 'string' ? Buffer.from(filled) : filled
}
