// SPDX-License-Identifier: Apache-2.0
// Converts between MQTT message properties and Kafka record headers.

import type { Mutable } from '#base/mutable'
import { isUtf8 } from '#base/text/utf8'
import type { RemoteRecord } from '#contract/client/kafka-gateway'
import type { MessageProperties } from '#contract/client/message-client'
import { PROPERTY_BYTES_MAX, PROPERTY_HEADER, propertyText } from '#contract/record/property-headers'
import type { SinkRecord } from '../sink.ts'

export const HEADER = Object.freeze({ id: 'robustmq-id', topic: 'mqtt.topic', ...PROPERTY_HEADER })
const RESERVED_NAMES: readonly string[] = Object.values(HEADER)

export type Header = readonly [name: string, value: string | Buffer]

/** Drops extra headers that use a reserved name, so that a publisher cannot spoof the id or topic. */
export function headersOf({ id, topic, qos, retain, properties }: SinkRecord, extra: readonly Header[]): readonly Header[] {
  const { isText, contentType, responseTopic, correlationData } = properties
  const own: readonly (readonly [string, string | Buffer | undefined])[] = [
    [HEADER.id, id],
    [HEADER.topic, topic],
    [HEADER.qos, String(qos)],
    [HEADER.retain, retain ? '1' : undefined],
    [HEADER.payloadFormat, isText === true ? '1' : undefined],
    [HEADER.contentType, contentType],
    [HEADER.responseTopic, responseTopic],
    [HEADER.correlationData, correlationData],
  ]
  return [...extra.filter(([name]) => !RESERVED_NAMES.includes(name)), ...own.filter((header): header is Header => header[1] !== undefined)]
}

/** Omits headers that MQTT cannot represent. `metadata` is appended as user properties. */
export function propertiesOf(
  headers: RemoteRecord['headers'],
  payload: Buffer,
  metadata: readonly (readonly [string, string])[],
): MessageProperties {
  const userProperties: (readonly [string, string])[] = []
  const found: Mutable<MessageProperties> = { userProperties }
  for (const [name, value] of headers) {
    // Templates take the first property of a name: a header must not shadow `kafka.key`.
    if (value === null || propertyText(Buffer.from(name)) === undefined || name.startsWith('kafka.')) continue
    const text = propertyText(value)
    if (name === HEADER.correlationData) found.correlationData = value.length <= PROPERTY_BYTES_MAX ? value : undefined
    else if (text === undefined) userProperties.push(...base64Property(name, value))
    else if (name === HEADER.contentType) found.contentType = text
    else if (name === HEADER.responseTopic && /^[^+#]+$/.test(text)) found.responseTopic = text
    else if (name === HEADER.payloadFormat) found.isText = text === '1' && isUtf8(payload)
    else userProperties.push([name, text])
  }
  userProperties.push(...metadata)
  return found
}

/** The key of a record as a user property; none when it is too long for one. */
export function keyProperties(key: Buffer | null): readonly (readonly [string, string])[] {
  if (key === null) return []
  const text = propertyText(key)
  return text === undefined ? base64Property('kafka.key', key) : [['kafka.key', text]]
}

/** Binary data as the user property NAME_base64; none when it is too long for one. */
function base64Property(name: string, bytes: Buffer): readonly (readonly [string, string])[] {
  const property = [`${name}_base64`, bytes.toString('base64')] as const
  return property.every((text) => Buffer.byteLength(text) <= PROPERTY_BYTES_MAX) ? [property] : []
}
