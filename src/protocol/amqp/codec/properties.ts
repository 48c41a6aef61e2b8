// SPDX-License-Identifier: Apache-2.0
// Message properties as they appear in a content header: 16 flag bits, then the values whose flags are set. They are validated once on
// arrival, and stored and delivered in this form. The `peek` functions read one value of validated properties in place.
import { ByteReader } from '#base/binary/byte-reader'
import { ByteWriter } from '#base/binary/byte-writer'
import { getUint16, getUint32 } from '#base/binary/bytes'
import { AmqpError } from './amqp-error.ts'
import { decodeTable, encodeTable, type FieldTable, type FieldValue, findField, integerField, validateTable } from './field-table.ts'
import { readShortString, shortStringOf, writeShortString } from './short-string.ts'

/** In wire order, from the highest flag bit. */
const PROPERTY_TYPES = {
  contentType: 'string',
  contentEncoding: 'string',
  headers: 'table',
  deliveryMode: 'octet',
  priority: 'octet',
  correlationId: 'string',
  replyTo: 'string',
  expiration: 'string',
  messageId: 'string',
  timestamp: 'seconds',
  type: 'string',
  userId: 'string',
  appId: 'string',
  clusterId: 'string',
} as const

interface ValueTypes {
  string: string
  table: FieldTable
  octet: number
  seconds: bigint
}

type PropertyName = keyof typeof PROPERTY_TYPES

export type Properties = { readonly [Name in PropertyName]?: ValueTypes[(typeof PROPERTY_TYPES)[Name]] | undefined }

const NAMES = Object.keys(PROPERTY_TYPES) as readonly PropertyName[]
const TYPES = Object.values(PROPERTY_TYPES)
const HEADERS = NAMES.indexOf('headers')
const DELIVERY_MODE = NAMES.indexOf('deliveryMode')
const PRIORITY = NAMES.indexOf('priority')
const REPLY_TO = NAMES.indexOf('replyTo')
const EXPIRATION = NAMES.indexOf('expiration')
const USER_ID = NAMES.indexOf('userId')

const OMITTED_HEADERS = 'x-omitted-headers'
const FLAGS_BYTES = 2
const UNDEFINED_FLAGS = 0b11
/** Ten years, as in RabbitMQ. */
export const TTL_MS_MAX = 315_360_000_000

const malformed = (reason: string): AmqpError => new AmqpError('FRAME_ERROR', `content header ${reason}`)
const flagOf = (index: number): number => 0x8000 >>> index
const has = (properties: Buffer, index: number): boolean => (getUint16(properties, 0) & flagOf(index)) !== 0

/** Where the property is or would be. Beyond the end if the properties are truncated. */
function offsetOf(properties: Buffer, index: number): number {
  const flags = getUint16(properties, 0)
  let at = FLAGS_BYTES
  for (let earlier = 0; earlier < index; earlier++) {
    if ((flags & flagOf(earlier)) === 0) continue
    const type = TYPES[earlier]
    if (type === 'string') at += 1 + (properties[at] ?? 0)
    else if (type === 'table') at += 4 + getUint32(properties, at)
    else at += type === 'octet' ? 1 : 8
  }
  return at
}

/** Allocates nothing. */
export function validateProperties(properties: Buffer): void {
  if ((getUint16(properties, 0) & UNDEFINED_FLAGS) !== 0 || offsetOf(properties, NAMES.length) !== properties.length)
    throw malformed('does not match its property flags')
  if (has(properties, HEADERS)) validateTable(properties, offsetOf(properties, HEADERS) + 4, offsetOf(properties, HEADERS + 1))
}

export function decodeProperties(properties: Buffer): Properties {
  const reader = new ByteReader(properties, malformed, FLAGS_BYTES)
  const decoded: Record<string, unknown> = {}
  for (const [index, name] of NAMES.entries()) {
    if (!has(properties, index)) continue
    const type = TYPES[index]
    if (type === 'string') decoded[name] = readShortString(reader)
    else if (type === 'table') decoded[name] = decodeTable(reader.bytes(reader.uint32()))
    else decoded[name] = type === 'octet' ? reader.uint8() : reader.bytes(8).readBigUInt64BE()
  }
  return decoded
}

/** Throws PRECONDITION_FAILED for a string or header name over 255 bytes. */
export function encodeProperties(properties: Properties): Buffer {
  const writer = new ByteWriter()
  writer.uint16(NAMES.reduce((flags, name, index) => (properties[name] === undefined ? flags : flags | flagOf(index)), 0))
  for (const name of NAMES) {
    const value = properties[name]
    if (typeof value === 'string') writeShortString(writer, value)
    else if (typeof value === 'number') writer.uint8(value)
    else if (typeof value === 'bigint') writer.uint32(Number(value >> 32n)).uint32(Number(BigInt.asUintN(32, value)))
    else if (value !== undefined) {
      const table = encodeTable(value)
      writer.uint32(table.length).bytes(table)
    }
  }
  return writer.take()
}

/** A copy in which the header is set, or removed if `value` is undefined. */
export function withHeader(properties: Buffer, name: string, value: FieldValue | undefined): Buffer {
  const decoded = decodeProperties(properties)
  const headers = new Map(decoded.headers)
  if (value === undefined) headers.delete(name)
  else headers.set(name, value)
  return encodeProperties({ ...decoded, headers })
}

/**
 * A copy of at most `bytesMax` bytes, without the largest headers. The header x-omitted-headers counts them. The other properties
 * take less than 3 KiB, and so fit into the smallest frame.
 */
export function withoutLargestHeaders(properties: Buffer, bytesMax: number): Buffer {
  const decoded = decodeProperties(properties)
  const sizes = Array.from(decoded.headers ?? [], (entry) => ({ name: entry[0], bytes: encodeTable(new Map([entry])).length }))
  const headers = new Map(decoded.headers).set(OMITTED_HEADERS, integerField(0))
  let excess = encodeProperties({ ...decoded, headers }).length - bytesMax
  let omitted = 0
  for (const { name, bytes } of sizes.sort((a, b) => b.bytes - a.bytes)) {
    if (excess <= 0 || name === OMITTED_HEADERS) continue
    headers.delete(name)
    excess -= bytes
    omitted++
  }
  return encodeProperties({ ...decoded, headers: headers.set(OMITTED_HEADERS, integerField(omitted)) })
}

const peekOctet = (properties: Buffer, index: number): number | undefined =>
  has(properties, index) ? properties[offsetOf(properties, index)] : undefined

const peekString = (properties: Buffer, index: number): string | undefined =>
  has(properties, index) ? shortStringOf(properties.subarray(offsetOf(properties, index) + 1, offsetOf(properties, index + 1))) : undefined

export const peekDeliveryMode = (properties: Buffer): number | undefined => peekOctet(properties, DELIVERY_MODE)
export const peekPriority = (properties: Buffer): number | undefined => peekOctet(properties, PRIORITY)
export const peekReplyTo = (properties: Buffer): string | undefined => peekString(properties, REPLY_TO)
export const peekUserId = (properties: Buffer): string | undefined => peekString(properties, USER_ID)

/** Throws PRECONDITION_FAILED unless the expiration is absent or a valid number of milliseconds. */
export function peekExpirationMs(properties: Buffer): number | undefined {
  const text = peekString(properties, EXPIRATION)
  if (text === undefined) return undefined
  const rest = text.replace(/^[+-]?\d+/, '')
  const ms = Number(text)
  if (rest === '' && text !== '' && ms >= 0 && ms <= TTL_MS_MAX) return ms
  const outOfRange = `{${ms < 0 ? 'value_negative' : 'value_too_large'},${text}}`
  const reason = rest === text ? 'no_integer' : rest === '' ? outOfRange : `{leftover_string,"${rest}"}`
  throw new AmqpError('PRECONDITION_FAILED', `invalid expiration '${text}': ${reason}`)
}

export const peekHeaders = (properties: Buffer): FieldTable | undefined =>
  has(properties, HEADERS)
    ? decodeTable(properties.subarray(offsetOf(properties, HEADERS) + 4, offsetOf(properties, HEADERS + 1)))
    : undefined

/** Allocates nothing if the header is absent. `name` is ASCII. */
export const peekHeader = (properties: Buffer, name: string): FieldValue | undefined =>
  has(properties, HEADERS) ? findField(properties, offsetOf(properties, HEADERS) + 4, offsetOf(properties, HEADERS + 1), name) : undefined
