// SPDX-License-Identifier: Apache-2.0
// Templates whose result replaces a stored value, such as a Redis field or a retained message. An empty string for a missing member would erase that value.
import { RecordError } from './record-error.ts'
import { utf8Text } from './scalar.ts'
import type { SinkRecord } from './sink.ts'
import { fillTemplate, type Placeholder, placeholderName, type Template, valueAt } from './template.ts'

/** Throws a RecordError for a value that is missing or null. */
export function requiredText(value: unknown, placeholder: Placeholder): string {
  if (value === undefined || value === null)
    throw new RecordError(`${placeholderName(placeholder)} is ${value === null ? 'null' : 'missing'}`)
  return utf8Text(value)
}

/** Like `fillTemplate`, but binary data that makes up the whole template keeps its bytes. */
export function fillBytes(template: Template, record: SinkRecord, write = requiredText): string | Buffer {
  const [placeholder] = template.places
  if (placeholder === undefined || template.places.length > 1 || template.texts.join('') !== '')
    return fillTemplate(template, record, write)
  const value = valueAt(placeholder, record)
  return Buffer.isBuffer(value) ? value : write(value, placeholder)
}

/** The payload that a bridge forwards. The deletion of a retained message stays a deletion. */
export function payloadFor(template: Template | undefined, record: SinkRecord): Buffer {
  if (template === undefined || (record.retain && record.payload.length === 0)) return record.payload
  return fillPayload(template, record)
}

/** Throws a RecordError for a missing value. */
export function fillPayload(template: Template, record: SinkRecord): Buffer {
  const filled = fillBytes(template, record, (value, placeholder) => (value === null ? 'null' : requiredText(value, placeholder)))
  return typeof filled === 'string' ? Buffer.from(filled) : filled
}
