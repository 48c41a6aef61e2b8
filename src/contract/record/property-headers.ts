// SPDX-License-Identifier: Apache-2.0
// Maps MQTT properties to Kafka-style record headers, for the Kafka listener and connectors alike.
import { decodeUtf8 } from '#base/text/utf8'

export const PROPERTY_HEADER = Object.freeze({
  qos: 'mqtt.qos',
  retain: 'mqtt.retain',
  payloadFormat: 'mqtt.payload_format',
  contentType: 'mqtt.content_type',
  responseTopic: 'mqtt.response_topic',
  correlationData: 'mqtt.correlation_data',
})

/** MQTT strings and binary data have a 16-bit length. */
export const PROPERTY_BYTES_MAX = 0xffff
/** MQTT forbids U+0000, and lets receivers close the connection for the other control characters and for non-characters; Mosquitto's and Paho's clients do [MQTT-1.5.4]. */
export const UNFIT_CHARACTER = /[\p{Control}\p{Noncharacter_Code_Point}]/u

/** Decodes a property string; undefined if some MQTT clients would reject it. */
export function propertyText(bytes: Buffer, start = 0, end = bytes.length): string | undefined {
  const text = end - start > PROPERTY_BYTES_MAX ? undefined : decodeUtf8(bytes, start, end)
  return text === undefined || UNFIT_CHARACTER.test(text) ? undefined : text
}
