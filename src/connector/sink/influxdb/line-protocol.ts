// SPDX-License-Identifier: Apache-2.0
// Encodes a record as a point.
//
//   line := measurement (',' tag '=' value)* ' ' field '=' value (',' field '=' value)* ' ' time in ns
import { numberText } from '#base/value/number'
import { epochNanoseconds, expectedTime, type TimeUnit, timeDefects } from '../device-time.ts'
import { RecordError } from '../record-error.ts'
import { fitsFloat, integerIn, isNumeric, numberIn, payloadNumberOf, utf8Text } from '../scalar.ts'
import type { SinkRecord } from '../sink.ts'
import { fillTemplate, type Placeholder, placeholderName, TEMPLATE, type Template, textOf, valueAt } from '../template.ts'
import { excerptOf } from '../web-sink.ts'

export interface PointTemplate {
  readonly measurement: Template
  readonly tags?: Readonly<Record<string, Template>> | undefined
  readonly fields: Readonly<Record<string, Template>>
  readonly time?: Template | undefined
  readonly time_unit?: TimeUnit | undefined
}

const TOPIC = TEMPLATE.parse('${topic}')

/** Without a tag, devices that report at the same time would overwrite each other. A tag cannot share its name with a field. */
const defaultTags = (fields: PointTemplate['fields']): PointTemplate['fields'] => ({ ['topic' in fields ? 'mqtt_topic' : 'topic']: TOPIC })

/** Throws a RecordError when the record has none of the fields, or a value that a line cannot hold. */
export function lineOf({ measurement, tags, fields, time, time_unit }: PointTemplate, record: SinkRecord): string {
  const name = fillTemplate(measurement, record, utf8Text)
  const tagSet = Object.entries(tags ?? defaultTags(fields)).flatMap(([tag, template]) => {
    const value = fillTemplate(template, record, utf8Text)
    return value === '' ? [] : [`,${escapeName(tag)}=${escapeName(value)}`]
  })
  const fieldSet = Object.entries(fields).flatMap(([field, template]) => {
    const value = fieldValue(template, record)
    return value === undefined ? [] : [`${escapeName(field)}=${value}`]
  })
  if (!isMeasurement(name)) throw new RecordError(`'${excerptOf(name)}' is not a valid measurement name`)
  if (fieldSet.length === 0) throw new RecordError('the message has none of the fields')
  const timestamp = time === undefined ? storedTime(record) : deviceTime(fillTemplate(time, record, textOf), time_unit)
  return `${escapeName(name, /[, ]/g)}${tagSet.join('')} ${fieldSet.join(',')} ${timestamp}`
}

export function pointDefects({ measurement, tags = {}, fields, time, time_unit }: PointTemplate): string[] {
  const defects = Object.entries({ tags, fields }).flatMap(([key, named]) =>
    Object.keys(named)
      .filter((name) => name === 'time' || UNESCAPABLE.test(name))
      .map((name) => `${key}: InfluxDB does not accept the name '${name}'${name === 'time' ? '; use the setting time' : ''}`),
  )
  if (!isMeasurement(measurement.texts.join('x'))) defects.push('measurement: must not be empty, begin with "#" or end with a backslash')
  defects.push(...timeDefects({ time, time_unit }))
  return defects
}

const NANOSECONDS_PER_MS = 1_000_000
/** Separates records that have the same position in different logs. */
const LOG_STEP = 61_803
/** Separates the elements of `each`. */
const ELEMENT_STEP = 7_919

/**
 * The server keeps one point per series and timestamp, and many messages are stored in one millisecond. The fraction of the millisecond is derived from the record's
 * id, so that each record has its own timestamp, and the same one when it is redelivered.
 */
function storedTime({ id, timeMs }: SinkRecord): string {
  const [log = 0, position = 0, element = 0] = id.split('-').slice(-2).join('.').split('.').map(Number)
  return `${timeMs}${String((log * LOG_STEP + position + element * ELEMENT_STEP) % NANOSECONDS_PER_MS).padStart(6, '0')}`
}

function deviceTime(text: string, unit: TimeUnit | undefined): bigint {
  const time = integerIn(epochNanoseconds(text, unit), 64, true)
  if (time !== undefined) return time
  throw new RecordError(expectedTime(text, unit))
}

/** A lone placeholder keeps the type of its value, unless it is marked as in line protocol: `${…}i`, `${…}u`, `"${…}"`. Anything else is a string. */
function fieldValue(template: Template, record: SinkRecord): string | undefined {
  const [placeholder] = template.places
  const form = template.places.length === 1 ? template.texts.join('$') : ''
  if (placeholder === undefined || !['$', '$i', '$u', '"$"'].includes(form)) return quoted(fillTemplate(template, record, textOf))
  const value = valueAt(placeholder, record)
  if (value === undefined || value === null) return undefined
  if (form === '"$"') return quoted(value)
  const isGuessed = placeholder.join() === 'payload' && (record.parent ?? record).payloadType !== 'text'
  if (form === '$') return isGuessed ? barePayload(value, placeholder, record.parent ?? record) : inferred(value, placeholder)
  const integer = integerIn(value, 64, form === '$i')
  if (integer === undefined) throw misfit(placeholder, value, `is not ${form === '$i' ? 'a signed' : 'an unsigned'} 64-bit integer`)
  return `${integer}${template.texts[1]}`
}

/** The first value fixes the type of a field, so a failed reading must not become a string: the server would refuse the numbers after it. */
function barePayload(payload: unknown, placeholder: Placeholder, message: SinkRecord): string {
  if (typeof payload !== 'string') throw new RecordError('the payload is not UTF-8; put the placeholder in double quotes to store base64')
  if (/^([+-]?(nan|inf|infinity)|null|)[\s\0]*$/i.test(payload.trim())) throw misfit(placeholder, payload, 'is not a reading')
  const spelled = numberIn(payload)
  return inferred(spelled !== undefined && !fitsFloat(spelled, 64) ? spelled : (payloadNumberOf(message) ?? payload), placeholder)
}

/** Numbers are always floats, because a field that began with the integer 21 would refuse 21.5. */
function inferred(value: unknown, placeholder: Placeholder): string {
  if (typeof value === 'boolean') return String(value)
  if (!isNumeric(value)) return quoted(value)
  if (fitsFloat(value, 64)) return numberText(value)
  const name = placeholderName(placeholder)
  throw misfit(placeholder, value, `does not fit a float field; write ${name}i for an integer field or "${name}" for a string field`)
}

const misfit = (placeholder: Placeholder, value: unknown, why: string): RecordError =>
  new RecordError(`${placeholderName(placeholder)}: '${excerptOf(textOf(value))}' ${why}`)

/** The protocol has no escape for a line break, and most servers end the point there even within quotes. */
function quoted(value: unknown): string {
  const text = utf8Text(value)
  if (text.includes('\n')) throw new RecordError(`a string field cannot contain a line break: ${excerptOf(text)}`)
  return `"${text.replaceAll(/[\\"]/g, '\\$&')}"`
}

/** A line break ends the point. Servers disagree on whether a backslash escapes another, so none may precede one, a separator or the end. */
const UNESCAPABLE = /[\r\n]|\\([\\,= ]|$)/

/** The server skips leading tabs and NULs, and takes '#' for a comment. */
const isMeasurement = (name: string): boolean => /^[^#\t\0]/.test(name) && !UNESCAPABLE.test(name)

function escapeName(text: string, separators = /[,= ]/g): string {
  if (UNESCAPABLE.test(text))
    throw new RecordError(
      `a name or tag cannot contain a line break, or a backslash at its end or before \\ , = or a space: ${excerptOf(text)}`,
    )
  return text.replaceAll(separators, '\\$&')
}
