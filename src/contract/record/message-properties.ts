// SPDX-License-Identifier: Apache-2.0
// Encodes and decodes the headers of a stored record. The format equals the properties of an MQTT 5 PUBLISH (section 3.3.2.3), so MQTT
// stores and forwards them without re-encoding.
//
//   headers := (0x01 u8 | 0x03 content | 0x08 content | 0x09 content | 0x26 content content)*
//   content := length u16 | bytes
import type { Mutable } from '#base/mutable'
import type { MessageProperties } from '../client/message-client.ts'

const PROPERTY = Object.freeze({
  payloadFormatIndicator: 0x01,
  contentType: 0x03,
  responseTopic: 0x08,
  correlationData: 0x09,
  userProperty: 0x26,
})

export function encodeMessageProperties(properties: MessageProperties): Buffer {
  const { isText, contentType, responseTopic, correlationData, userProperties = [] } = properties
  let size = (isText === true ? 2 : 0) + propertySize(contentType) + propertySize(responseTopic) + propertySize(correlationData)
  for (const [name, value] of userProperties) size += propertySize(name) + 2 + Buffer.byteLength(value)
  const bytes = Buffer.allocUnsafe(size)
  let at = isText === true ? bytes.writeUInt16BE((PROPERTY.payloadFormatIndicator << 8) | 1, 0) : 0
  at = writeProperty(bytes, PROPERTY.contentType, contentType, at)
  at = writeProperty(bytes, PROPERTY.responseTopic, responseTopic, at)
  at = writeProperty(bytes, PROPERTY.correlationData, correlationData, at)
  for (const [name, value] of userProperties) at = writeContent(bytes, value, writeProperty(bytes, PROPERTY.userProperty, name, at))
  return bytes
}

const propertySize = (content: Buffer | string | undefined): number => (content === undefined ? 0 : 3 + Buffer.byteLength(content))

/** Returns the offset after the written bytes, as does `writeContent`. */
function writeProperty(bytes: Buffer, id: number, content: Buffer | string | undefined, at: number): number {
  return content === undefined ? at : writeContent(bytes, content, bytes.writeUInt8(id, at))
}

function writeContent(bytes: Buffer, content: Buffer | string, at: number): number {
  const length = typeof content === 'string' ? bytes.write(content, at + 2) : content.copy(bytes, at + 2)
  return bytes.writeUInt16BE(length, at) + length
}

/** Headers were validated when the message arrived. Decoding never throws: it stops at an unknown or truncated property. */
export function decodeMessageProperties(headers: Buffer): MessageProperties {
  const found: Mutable<MessageProperties> = {}
  const userProperties: (readonly [string, string])[] = []
  for (let at = 0; at < headers.length; ) {
    const id = headers[at]
    const start = at + 3
    const end = id === PROPERTY.payloadFormatIndicator ? at + 2 : contentEnd(headers, at + 1)
    at = id === PROPERTY.userProperty ? contentEnd(headers, end) : end
    if (at > headers.length) break
    if (id === PROPERTY.payloadFormatIndicator) found.isText = headers[end - 1] === 1
    else if (id === PROPERTY.contentType) found.contentType = headers.toString('utf8', start, end)
    else if (id === PROPERTY.responseTopic) found.responseTopic = headers.toString('utf8', start, end)
    // Copied, so that the result does not keep the whole batch in memory.
    else if (id === PROPERTY.correlationData) found.correlationData = Buffer.from(headers.subarray(start, end))
    else if (id === PROPERTY.userProperty)
      userProperties.push([headers.toString('utf8', start, end), headers.toString('utf8', end + 2, at)])
    else break
  }
  if (userProperties.length > 0) found.userProperties = userProperties
  return found
}

/** The result lies beyond the buffer if the content is truncated. */
const contentEnd = (bytes: Buffer, at: number): number => at + 2 + (at + 2 > bytes.length ? 0 : bytes.readUInt16BE(at))
