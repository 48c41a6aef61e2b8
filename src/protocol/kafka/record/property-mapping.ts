// SPDX-License-Identifier: Apache-2.0
// What MQTT passes on with a message as the headers of a Kafka record, and back (D-834).
import type { MessageProperties } from '#contract/client/message-client'
import type { Header } from './kafka-batch-writer.ts'
import type { KafkaRecordCursor, Span } from './kafka-record-cursor.ts'

/** Between the properties of a message and the bytes in which its record keeps them. */
export interface PropertyCodec {
  encode(properties: MessageProperties): Buffer
  decode(headers: Buffer): MessageProperties
}

const HEADER = Object.freeze({
  qos: 'mqtt.qos',
  retain: 'mqtt.retain',
  payloadFormat: 'mqtt.payload_format',
  contentType: 'mqtt.content_type',
  responseTopic: 'mqtt.response_topic',
  correlationData: 'mqtt.correlation_data',
})

/** MQTT writes the length of a text, or of binary data, with two bytes. */
const PROPERTY_BYTES_MAX = 0xffff
/** Further headers of a record do not reach MQTT. */
const HEADERS_MAX = 1000
/** MQTT forbids U+0000, and lets receivers close the connection for the other control characters and for non-characters; Mosquitto's and Paho's clients do [MQTT-1.5.4]. */
const UNFIT_CHARACTER = /[\p{Control}\p{Noncharacter_Code_Point}]/u

/** Those that the node adds come last: clients that ask for one header by its name get the last, so a user property can't pass for them. */
export function headersOf(properties: MessageProperties, qos: number, isRetained: boolean): readonly Header[] {
  const { userProperties = [], isText, contentType, responseTopic, correlationData } = properties
  const headers: Header[] = [...userProperties, [HEADER.qos, String(qos)]]
  if (isRetained) headers.push([HEADER.retain, '1'])
  if (isText === true) headers.push([HEADER.payloadFormat, '1'])
  if (contentType !== undefined) headers.push([HEADER.contentType, contentType])
  if (responseTopic !== undefined) headers.push([HEADER.responseTopic, responseTopic])
  if (correlationData !== undefined) headers.push([HEADER.correlationData, correlationData])
  return headers
}

/** Of the current record of `cursor`, whose headers are read. What MQTT can't carry is left out. Throws invalid. */
export function propertiesOf(cursor: KafkaRecordCursor, place: { readonly partition: string; readonly offset: number }): MessageProperties {
  const { bytes, key, value, headerName, headerValue } = cursor
  const userProperties: (readonly [string, string])[] = []
  const found: { -readonly [Name in keyof MessageProperties]: MessageProperties[Name] } = { userProperties }
  let wantsText = false
  for (let left = HEADERS_MAX; left > 0 && cursor.nextHeader(); left--) {
    const name = propertyText(bytes, headerName)
    if (name === HEADER.correlationData) {
      if (sizeOf(headerValue) <= PROPERTY_BYTES_MAX) found.correlationData = bytes.subarray(headerValue.start, headerValue.end)
      continue
    }
    const text = propertyText(bytes, headerValue)
    if (name === undefined || text === undefined) continue
    if (name === HEADER.contentType) found.contentType = text
    else if (name === HEADER.responseTopic && /^[^+#]+$/.test(text)) found.responseTopic = text
    else if (name === HEADER.payloadFormat) wantsText = text === '1'
    else userProperties.push([name, text])
  }
  if (wantsText) found.isText = utf8Text(bytes, value) !== undefined
  if (!key.isNull) {
    const text = propertyText(bytes, key)
    if (text !== undefined) userProperties.push(['kafka.key', text])
    else if (sizeOf(key) <= 3 * Math.floor(PROPERTY_BYTES_MAX / 4))
      userProperties.push(['kafka.key_base64', bytes.toString('base64', key.start, key.end)])
  }
  userProperties.push(['kafka.partition', place.partition], ['kafka.offset', String(place.offset)])
  return found
}

const sizeOf = ({ start, end }: Span): number => end - start

/** Undefined for bytes that every MQTT client can't be given as a text. */
function propertyText(bytes: Buffer, span: Span): string | undefined {
  const text = sizeOf(span) > PROPERTY_BYTES_MAX ? undefined : utf8Text(bytes, span)
  return text === undefined || UNFIT_CHARACTER.test(text) ? undefined : text
}

/** Undefined unless the bytes are well-formed UTF-8. Decoding puts U+FFFD for what is not, and the bytes may have that character themselves. */
function utf8Text(bytes: Buffer, { start, end }: Span): string | undefined {
  const text = bytes.toString('utf8', start, end)
  return !text.includes('\ufffd') || Buffer.from(text).compare(bytes, start, end) === 0 ? text : undefined
}
