// SPDX-License-Identifier: Apache-2.0
// Maps MQTT message properties to Kafka record headers and back (D-834).

import type { Mutable } from '#base/mutable'
import type { MessageProperties } from '#contract/client/message-client'
import { PROPERTY_BYTES_MAX, PROPERTY_HEADER, propertyText } from '#contract/record/property-headers'
import type { Header } from './kafka-batch-writer.ts'
import type { KafkaRecordCursor, Span } from './kafka-record-cursor.ts'

/** Further headers of a record do not reach MQTT. */
const HEADERS_MAX = 1000
const HEADERS_BYTES_MAX = 2 * 1024 * 1024

/** Broker-added headers come last. Clients look up the last header of a name, so user properties cannot spoof them. */
export function headersOf(properties: MessageProperties, qos: number, isRetained: boolean): readonly Header[] {
  const { userProperties = [], isText, contentType, responseTopic, correlationData } = properties
  const headers: Header[] = [...userProperties, [PROPERTY_HEADER.qos, String(qos)]]
  if (isRetained) headers.push([PROPERTY_HEADER.retain, '1'])
  if (isText === true) headers.push([PROPERTY_HEADER.payloadFormat, '1'])
  if (contentType !== undefined) headers.push([PROPERTY_HEADER.contentType, contentType])
  if (responseTopic !== undefined) headers.push([PROPERTY_HEADER.responseTopic, responseTopic])
  if (correlationData !== undefined) headers.push([PROPERTY_HEADER.correlationData, correlationData])
  return headers
}

/**
 * Consumes the current record's headers, omitting what MQTT cannot represent. The caller verifies `isText` with `isUtf8`. Throws
 * invalid.
 */
export function propertiesOf(
  cursor: KafkaRecordCursor,
  place: { readonly partition: string; readonly offset?: number },
): MessageProperties {
  const { bytes, key, value, headerName, headerValue } = cursor
  const userProperties: (readonly [string, string])[] = []
  const found: Mutable<MessageProperties> = { userProperties }
  let wantsText = false
  for (let left = HEADERS_MAX; left > 0 && cursor.nextHeader() && headerName.start - value.end < HEADERS_BYTES_MAX; left--) {
    const name = propertyText(bytes, headerName.start, headerName.end)
    if (name === PROPERTY_HEADER.correlationData) {
      if (sizeOf(headerValue) <= PROPERTY_BYTES_MAX) found.correlationData = bytes.subarray(headerValue.start, headerValue.end)
      continue
    }
    const text = propertyText(bytes, headerValue.start, headerValue.end)
    if (name === undefined || text === undefined) continue
    if (name === PROPERTY_HEADER.contentType) found.contentType = text
    else if (name === PROPERTY_HEADER.responseTopic && /^[^+#]+$/.test(text)) found.responseTopic = text
    else if (name === PROPERTY_HEADER.payloadFormat) wantsText = text === '1'
    else userProperties.push([name, text])
  }
  if (wantsText) found.isText = true
  if (!key.isNull) {
    const text = propertyText(bytes, key.start, key.end)
    if (text !== undefined) userProperties.push(['kafka.key', text])
    else if (sizeOf(key) <= 3 * Math.floor(PROPERTY_BYTES_MAX / 4))
      userProperties.push(['kafka.key_base64', bytes.toString('base64', key.start, key.end)])
  }
  userProperties.push(['kafka.partition', place.partition])
  if (place.offset !== undefined) userProperties.push(['kafka.offset', String(place.offset)])
  return found
}

const sizeOf = ({ start, end }: Span): number => end - start
