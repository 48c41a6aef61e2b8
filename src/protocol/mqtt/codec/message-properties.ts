// SPDX-License-Identifier: Apache-2.0
// The properties that are passed on with a message, as values and as the bytes in which records keep them: those of a PUBLISH (MQTT 5 section 3.3.2.3).
import type { MessageProperties } from '#contract/client/message-client'
import { ALLOWED, PROPERTY, PropertyCursor } from './property.ts'
import { variableIntegerSize, writeVariableInteger } from './variable-integer.ts'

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

/** Both return where what they have written ends. */
function writeProperty(bytes: Buffer, id: number, content: Buffer | string | undefined, at: number): number {
  return content === undefined ? at : writeContent(bytes, content, bytes.writeUInt8(id, at))
}

function writeContent(bytes: Buffer, content: Buffer | string, at: number): number {
  const length = typeof content === 'string' ? bytes.write(content, at + 2) : content.copy(bytes, at + 2)
  return bytes.writeUInt16BE(length, at) + length
}

/** `headers`: as a record has them, so that they were checked when the message came. */
export function decodeMessageProperties(headers: Buffer): MessageProperties {
  const section = Buffer.allocUnsafe(variableIntegerSize(headers.length) + headers.length)
  headers.copy(section, writeVariableInteger(section, headers.length, 0))
  const cursor = new PropertyCursor(Number.POSITIVE_INFINITY)
  const text = (start = cursor.start, end = cursor.end): string => section.toString('utf8', start, end)
  const found: { -readonly [N in keyof MessageProperties]: MessageProperties[N] } = {}
  const userProperties: (readonly [string, string])[] = []
  if (!cursor.open(section, 0, section.length, ALLOWED.publish)) return found
  while (cursor.next()) {
    if (cursor.id === PROPERTY.payloadFormatIndicator) found.isText = cursor.value === 1
    else if (cursor.id === PROPERTY.contentType) found.contentType = text()
    else if (cursor.id === PROPERTY.responseTopic) found.responseTopic = text()
    else if (cursor.id === PROPERTY.correlationData) found.correlationData = section.subarray(cursor.start, cursor.end)
    else if (cursor.id === PROPERTY.userProperty) userProperties.push([text(), text(cursor.secondStart, cursor.secondEnd)])
  }
  if (userProperties.length > 0) found.userProperties = userProperties
  return found
}
