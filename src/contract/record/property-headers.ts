// SPDX-License-Identifier: Apache-2.0
// The properties of an MQTT message as named headers, as Kafka's records have them: the same for the listener and for connectors.

export const PROPERTY_HEADER = Object.freeze({
  qos: 'mqtt.qos',
  retain: 'mqtt.retain',
  payloadFormat: 'mqtt.payload_format',
  contentType: 'mqtt.content_type',
  responseTopic: 'mqtt.response_topic',
  correlationData: 'mqtt.correlation_data',
})

/** MQTT writes the length of a text, or of binary data, with two bytes. */
export const PROPERTY_BYTES_MAX = 0xffff
/** MQTT forbids U+0000, and lets receivers close the connection for the other control characters and for non-characters; Mosquitto's and Paho's clients do [MQTT-1.5.4]. */
const UNFIT_CHARACTER = /[\p{Control}\p{Noncharacter_Code_Point}]/u

/** `bytes[start, end)` as the text of a property; undefined when not every MQTT client can be given it. */
export function propertyText(bytes: Buffer, start = 0, end = bytes.length): string | undefined {
  const text = end - start > PROPERTY_BYTES_MAX ? undefined : utf8Text(bytes, start, end)
  return text === undefined || UNFIT_CHARACTER.test(text) ? undefined : text
}

/** Undefined unless `bytes[start, end)` is well-formed UTF-8. Decoding puts U+FFFD for what is not, and the bytes may have that character themselves. */
export function utf8Text(bytes: Buffer, start = 0, end = bytes.length): string | undefined {
  const text = bytes.toString('utf8', start, end)
  return !text.includes('\ufffd') || Buffer.from(text).compare(bytes, start, end) === 0 ? text : undefined
}
