// SPDX-License-Identifier: Apache-2.0
// Fills the body template of a request. The content type decides how values are encoded, so that none can change the structure of the body.
import { parseValue, stringifyValue, trimJson } from '#base/value/json'
import { payloadOf } from '#contract/record/payload'
import { RecordError } from '../record-error.ts'
import { utf8Text } from '../scalar.ts'
import type { SinkRecord } from '../sink.ts'
import { fillTemplate, isWholePayload, placeholderName, quotedPlaces, type Template, textOf } from '../template.ts'

interface Body {
  readonly contentType: string
  readonly content: string | Buffer
}

/** `isQuoted`: the placeholder stands between double quotes. */
type Encode = (value: unknown, isQuoted: boolean) => string

export const CSV_TYPE = /^text\/csv/i
export const JSON_TYPE = 'application/json'

const asJson: Encode = (value, isQuoted) =>
  isQuoted ? JSON.stringify(textOf(value)).slice(1, -1) : stringifyValue(Buffer.isBuffer(value) ? textOf(value) : (value ?? null))

const CSV_SIGN = /[",;\r\n]/

const asCsv: Encode = (value, isQuoted) => {
  const text = utf8Text(value).replaceAll('"', '""')
  return isQuoted || !CSV_SIGN.test(text) ? text : `"${text}"`
}

/** Quotes protect a value only if they open and close its cell. */
function isWholeCell({ texts }: Template, at: number): boolean {
  const before = (at === 0 ? '\n' : '') + texts[at]
  const after = texts[at + 1] + (at === texts.length - 2 ? '\n' : '')
  return /[,;\t|\r\n]$/.test(before) && /^[,;\t|\r\n]/.test(after)
}

/** Every other content type gets JSON. */
const ENCODINGS: readonly (readonly [contentType: RegExp, Encode])[] = [
  [/^application\/x-www-form-urlencoded/i, (value) => encodeURIComponent(utf8Text(value))],
  [/^[^;]*[/+](xml|html)\b/i, (value) => utf8Text(value).replaceAll(/[<>&"'\t\r\n]/g, (sign) => `&#${sign.charCodeAt(0)};`)],
  [CSV_TYPE, asCsv],
  [/^text\/plain/i, (value, isQuoted) => (isQuoted ? asJson(value, true) : utf8Text(value))],
]

/** `contentType` is the configured one, if any. */
export function requestBody(template: Template, record: SinkRecord, contentType: string | undefined): Body {
  const { texts, places } = template
  const message = record.parent ?? record
  if (places.length === 1 && places.every(isWholePayload) && texts.join('').trim() === '')
    return { contentType: contentType ?? payloadType(message), content: message.payload }
  const encode = looksLikeJson(template) ? asJson : (ENCODINGS.find(([type]) => type.test(contentType ?? ''))?.[1] ?? asJson)
  const quoted = quotedPlaces(template)
  let at = 0
  const content = fillTemplate(template, record, (value, placeholder) => {
    const isQuoted = quoted[at] === true
    if (encode === asCsv && !isQuoted && !isWholeCell(template, at) && CSV_SIGN.test(utf8Text(value)))
      throw new RecordError(`${placeholderName(placeholder)} needs quotes, and is only a part of its cell: put the cell in double quotes`)
    at++
    const isDocument = encode === asJson && !isQuoted && isWholePayload(placeholder) && message.json !== undefined
    return isDocument ? trimJson(message.payload.toString()).replaceAll(/[\r\n]+/g, ' ') : encode(value, isQuoted)
  })
  return { contentType: contentType ?? JSON_TYPE, content }
}

/** A template that begins as JSON and is sent as JSON, but never becomes valid. */
export function bodyDefects(template: Template, contentType = JSON_TYPE): string[] {
  if (!looksLikeJson(template) || !/[/+]json\b/i.test(contentType)) return []
  const quoted = quotedPlaces(template)
  const sample = (value: string): string => template.texts.map((text, at) => (quoted[at] === false ? text + value : text)).join('')
  // A placeholder may be a member's name, or a part of a number.
  if (['""', '1'].some((value) => 'value' in parseValue(sample(value)))) return []
  return ['body: the template is not valid JSON; correct it, or set another content-type in headers']
}

const looksLikeJson = ({ texts }: Template): boolean => /^\s*(\{|\[\s*["{[])/.test(texts[0] as string)

/** MQTT allows any text as a content type, but HTTP does not. */
const MEDIA_TYPE = /^[\w.+-]+\/[\w.+-]+( *;[\x20-\x7e]*)?$/

function payloadType(record: SinkRecord): string {
  const { contentType = '' } = record.properties
  if (MEDIA_TYPE.test(contentType)) return contentType
  if (record.json !== undefined) return JSON_TYPE
  return typeof payloadOf(record) === 'string' ? 'text/plain; charset=utf-8' : 'application/octet-stream'
}
