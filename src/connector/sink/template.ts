// SPDX-License-Identifier: Apache-2.0
// Strings with placeholders, such as 'https://example.org/rooms/${payload.room}'. Each sink supplies the encoding of values, so that a
// message cannot inject into a statement, URL or command.
//
//   placeholder := '${' name ('.' key | '[' index ']' | '["' key '"]')* '}' name: one of NAMES; a key is the name of a member, or an index from 0
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { parseValue, stringifyValue } from '#base/value/json'
import { isValueObject } from '#base/value/value'
import { payloadOf } from '#contract/record/payload'
import { RecordError, requireJson } from './record-error.ts'
import type { SinkRecord } from './sink.ts'

/** The root names of placeholders. */
export const NAMES: Readonly<Record<string, string>> = Object.freeze({
  id: 'the id of the record, equal whenever it comes again',
  topic: 'the topic; ${topic.0} is its first level',
  payload: 'the payload; ${payload.a.b} is a member of one in JSON',
  item: 'the element of `each`; ${item.a} is a member of it',
  time: 'when the message was stored, as 2026-01-31T09:30:00.000Z',
  timestamp: 'the same in milliseconds since 1970',
  qos: '0, 1 or 2',
  retain: 'true or false',
  clientid: 'the client id of the MQTT publisher',
  username: 'the authenticated user name of the publisher',
  properties: '${properties.NAME} is a user property of MQTT 5',
  fields: '${fields.NAME} is what `set` has computed',
})

/** A placeholder's path, such as ['payload', 'a', 'b']. */
export type Placeholder = readonly string[]

/** Literal texts alternating with placeholders. There is one more text than placeholders. */
export interface Template {
  readonly texts: readonly string[]
  readonly places: readonly Placeholder[]
  /** The `quotedPlaces`, if the template is a JSON object or array. */
  readonly quotedInJson?: readonly boolean[]
}

const PLACEHOLDER = /\$\{([^{}]*)\}/g
const SEGMENT = /\[(?:(\d+)|"([^"]*)"|'([^']*)')\]|(?:^|\.)([^.[]*)/gy
/** How much longer than twice its payload the text for one record may grow. */
const GROWTH_MAX = 1024 * 1024

/** Throws configInvalid for an unknown placeholder. */
export function parseTemplate(text: string): Template {
  const texts: string[] = []
  const places: Placeholder[] = []
  let end = 0
  for (const found of text.matchAll(PLACEHOLDER)) {
    const [name = '', ...keys] = pathOf((found[1] as string).trim())
    if (!Object.hasOwn(NAMES, name) || keys.includes('')) {
      const known = Object.keys(NAMES).join(', ')
      throw new PlatformError(ERROR_CODES.configInvalid, `${found[0]} is unknown: a placeholder begins with one of ${known}`)
    }
    texts.push(text.slice(end, found.index))
    places.push([name, ...keys])
    end = found.index + found[0].length
  }
  texts.push(text.slice(end))
  const sample = texts.join('1')
  const isJson = /^\s*[{[]/.test(sample) && 'value' in parseValue(sample)
  return { texts, places, ...(isJson && { quotedInJson: quotedPlaces({ texts, places }) }) }
}

export const hasAuthorPlaceholder = (text: string): boolean =>
  [...text.matchAll(PLACEHOLDER)].some(([, path = '']) => ['clientid', 'username'].includes(pathOf(path.trim())[0] ?? ''))

export const isWholePayload = (placeholder: Placeholder): boolean => placeholder.length === 1 && placeholder[0] === 'payload'

export const hasPayloadPlaceholder = (text: string): boolean =>
  [...text.matchAll(PLACEHOLDER)].some(([, path]) => path?.trim() === 'payload')

/** Brackets that hold neither an index nor a quoted key are part of a key, as in `power[kW]`. */
function pathOf(text: string): string[] {
  const segments = [...text.matchAll(SEGMENT)]
  if (segments.map(([whole]) => whole).join('') !== text) return text.split('.')
  return segments.map(([, index, double, single, plain]) => index ?? double ?? single ?? plain ?? '')
}

/** For schemas of sinks: a text that is parsed as a template. */
export const TEMPLATE = z.string().transform((text, check): Template => {
  try {
    return parseTemplate(text)
  } catch (error) {
    check.addIssue((error as PlatformError).message)
    return z.NEVER
  }
})

/** A template for a payload or a request body. */
export const PAYLOAD_TEMPLATE = TEMPLATE.meta({ 'x-multiline': true })

/** A placeholder's value in a record, or undefined. Throws a RecordError for a member of a payload that is not JSON. */
export function valueAt([name, ...keys]: Placeholder, record: SinkRecord): unknown {
  switch (name) {
    case 'id':
      return record.id
    case 'topic':
      return keys.length === 0 ? record.topic : memberAt(record.topic.split('/'), keys)
    case 'payload':
      return keys.length === 0
        ? payloadOf(record.parent ?? record)
        : memberAt(record.whole === undefined ? requireJson(record) : record.whole, keys)
    case 'item':
      return memberAt(record.json, keys)
    case 'time':
      return formatRfc3339(record.timeMs)
    case 'timestamp':
      return record.timeMs
    case 'qos':
      return record.qos
    case 'retain':
      return record.retain
    case 'clientid':
      return record.author?.clientId
    case 'username':
      return record.author?.userName
    case 'properties':
      return record.properties.userProperties?.find(([key]) => key === keys.join('.'))?.[1]
    default:
      return memberAt(record.fields, keys)
  }
}

/** The template with each value as `write` gives it. */
export function fillTemplate(
  { texts, places }: Template,
  record: SinkRecord,
  write: (value: unknown, placeholder: Placeholder) => string,
): string {
  let text = texts[0] as string
  for (const [at, placeholder] of places.entries()) {
    if (text.length > GROWTH_MAX + 2 * (record.parent ?? record).payload.length)
      throw new RecordError('the template exceeds the limit of twice the payload plus 1 MiB')
    text += write(valueAt(placeholder, record), placeholder) + (texts[at + 1] as string)
  }
  return text
}

/** For each placeholder, whether it stands between double quotes. */
export function quotedPlaces({ texts }: Template): readonly boolean[] {
  let isInside = false
  return texts.slice(0, -1).map((text) => {
    for (const _ of text.matchAll(/(?<!\\)(?:\\\\)*"/g)) isInside = !isInside
    return isInside
  })
}

/** A value as plain text. */
export const textOf = (value: unknown): string =>
  typeof value === 'string'
    ? value
    : value === undefined || value === null
      ? ''
      : Buffer.isBuffer(value)
        ? value.toString('base64')
        : typeof value === 'object'
          ? stringifyValue(value)
          : String(value)

/** Formats a placeholder for error messages. */
export const placeholderName = (placeholder: Placeholder): string => `\${${placeholder.join('.')}}`

function memberAt(value: unknown, keys: readonly string[]): unknown {
  let found = value
  for (let at = 0; at < keys.length; at++) {
    if (!Array.isArray(found) && !isValueObject(found)) return undefined
    let key = keys[at] as string
    // PLC gateways send flat keys such as "r[0]".
    while (!Object.hasOwn(found, key) && at + 1 < keys.length && key.length < 256) key += `[${keys[++at]}]`
    if (!Object.hasOwn(found, key)) return undefined
    found = (found as Readonly<Record<string, unknown>>)[key]
  }
  return found
}
