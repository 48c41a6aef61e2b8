// SPDX-License-Identifier: Apache-2.0
// Encodes the frequent packets: PUBLISH and its acknowledgements. A connection's packets of one event-loop turn share one buffer.
//
// Properties of a PUBLISH, MQTT 5:  subscription identifier* | [message expiry interval] | [topic alias] | [user property 'offset'] | headers as they were received

import type { BufferPool } from '#base/binary/buffer-pool'
import { ByteCopier, copyBytes } from '#base/binary/byte-copier'
import { type AckType, PACKET, type ProtocolVersion } from './packet.ts'
import { PROPERTY } from './property.ts'
import { VARIABLE_INTEGER_MAX, variableIntegerSize, writeVariableInteger } from './variable-integer.ts'

const EMPTY = Buffer.alloc(0)
const NONE: readonly number[] = Object.freeze([])
const OFFSET_NAME = Buffer.from('offset')

/** A reusable description of a PUBLISH to encode. Properties apply only to MQTT 5. */
export class OutgoingPublish {
  /** UTF-8: `topicBytes[topicStart, topicEnd)`. Empty when the alias alone names the topic. */
  topicBytes: Buffer = EMPTY
  topicStart = 0
  topicEnd = 0
  qos = 0
  dup = false
  retain = false
  /** Not zero when `qos` is not. */
  packetId = 0
  /** Subscription identifiers. */
  identifiers: readonly number[] = NONE
  /** The remaining Message Expiry Interval; -1 for none. */
  messageExpirySeconds = -1
  /** 0 for none. */
  topicAlias = 0
  /** The message's log position, sent as the user property 'offset'; -1 for none. */
  offset = -1
  /** Forwarded properties: `headers[headersStart, headersEnd)`. */
  headers: Buffer = EMPTY
  headersStart = 0
  headersEnd = 0
  /** `payload[payloadStart, payloadEnd)`. */
  payload: Buffer = EMPTY
  payloadStart = 0
  payloadEnd = 0

  get topic(): Buffer {
    return this.topicBytes.subarray(this.topicStart, this.topicEnd)
  }

  set topic(topic: Buffer) {
    this.topicBytes = topic
    this.topicStart = 0
    this.topicEnd = topic.length
  }
}

/** A PUBLISH encoded once for many receivers. The bytes must not be changed. */
export interface EncodedPublish {
  readonly bytes: Buffer
  /** Where the packet identifier is; 0 at QoS 0, when all receivers get the same bytes. */
  readonly packetIdAt: number
}

const ACK_FIRST = Object.freeze({ 4: 0x40, 5: 0x50, 6: 0x62, 7: 0x70 })

/** Bounds on the initial buffer size, which is predicted from the previous turn. */
const TURN_SIZE_MIN = 64
const TURN_SIZE_EXPECTED_MAX = 64 * 1024

/** From this many bytes in a turn, a `ByteCopier` pays off. */
const BUSY_TURN_SIZE = 512

/** Writes the packets of one connection. Holds no memory between turns. */
export class PacketWriter {
  #bytes: Buffer = EMPTY
  #at = 0
  #expected = TURN_SIZE_MIN
  #copier: ByteCopier | undefined
  readonly #pool: BufferPool | undefined

  constructor(pool?: BufferPool) {
    this.#pool = pool
  }

  /** Bytes written since the last `take`. */
  get size(): number {
    return this.#at
  }

  /** Appends a PUBLISH. False, and nothing is written, when it is larger than `sizeMax` [MQTT-3.1.2-24] or than any packet can be. */
  publish(version: ProtocolVersion, publish: OutgoingPublish, sizeMax: number): boolean {
    const properties = version === 5 ? propertiesLength(publish) : -1
    const length = remainingLength(publish, properties)
    const size = 1 + variableIntegerSize(length) + length
    if (size > sizeMax || length > VARIABLE_INTEGER_MAX) return false
    const bytes = this.#reserve(size)
    if (this.#at >= BUSY_TURN_SIZE) this.#copier ??= new ByteCopier()
    this.#at = writePublish(bytes, this.#at, publish, length, properties, this.#copier)
    return true
  }

  /** Appends a PUBLISH that was encoded before, with a packet identifier and DUP flag of its own; both are ignored at QoS 0. */
  encoded(encoded: EncodedPublish, packetId: number, dup: boolean): void {
    const at = this.#at
    this.append(encoded.bytes)
    if (encoded.packetIdAt === 0) return
    this.#bytes[at + encoded.packetIdAt] = packetId >>> 8
    this.#bytes[at + encoded.packetIdAt + 1] = packetId
    if (dup) this.#bytes[at] = (this.#bytes[at] as number) | 0x08
  }

  /** Appends a PUBACK, PUBREC, PUBREL or PUBCOMP. A reason is left out for success, and in 3.x. */
  ack(version: ProtocolVersion, type: AckType, packetId: number, reasonCode: number): void {
    const hasReason = version === 5 && reasonCode !== 0
    const bytes = this.#reserve(5)
    let at = this.#at
    bytes[at++] = ACK_FIRST[type]
    bytes[at++] = hasReason ? 3 : 2
    bytes[at++] = packetId >>> 8
    bytes[at++] = packetId
    if (hasReason) bytes[at++] = reasonCode
    this.#at = at
  }

  pingresp(): void {
    const bytes = this.#reserve(2)
    bytes[this.#at++] = PACKET.pingresp << 4
    bytes[this.#at++] = 0
  }

  /** Appends a copy of bytes: a packet that was encoded elsewhere. */
  append(packet: Buffer): void {
    const bytes = this.#reserve(packet.length)
    packet.copy(bytes, this.#at)
    this.#at += packet.length
  }

  /** Returns the written bytes and transfers their ownership to the caller. */
  take(): Buffer {
    const size = this.#at
    return size === 0 ? EMPTY : this.takeBuffer().subarray(0, size)
  }

  /** Like `take`, but returns the whole pooled buffer. Read `size` first to learn how much of it is written. */
  takeBuffer(): Buffer {
    const taken = this.#bytes
    // The prediction only halves, because the small tail of a burst says little about the next burst.
    this.#expected = Math.min(TURN_SIZE_EXPECTED_MAX, Math.max(TURN_SIZE_MIN, this.#at, this.#expected >>> 1))
    this.#bytes = EMPTY
    this.#at = 0
    this.#copier = undefined
    return taken
  }

  #reserve(size: number): Buffer {
    if (this.#at + size > this.#bytes.length) this.#grow(this.#at + size)
    return this.#bytes
  }

  #grow(needed: number): void {
    const capacity = Math.max(this.#expected, 2 * this.#at, needed)
    const larger = this.#pool?.take(capacity) ?? Buffer.allocUnsafe(capacity)
    if (this.#at > 0) this.#bytes.copy(larger, 0, 0, this.#at)
    this.#pool?.release(this.#bytes)
    this.#bytes = larger
  }
}

/** Encodes a PUBLISH for many receivers. Undefined when it is larger than any packet can be. */
export function encodePublish(version: ProtocolVersion, publish: OutgoingPublish): EncodedPublish | undefined {
  const properties = version === 5 ? propertiesLength(publish) : -1
  const length = remainingLength(publish, properties)
  if (length > VARIABLE_INTEGER_MAX) return undefined
  const headerSize = 1 + variableIntegerSize(length)
  const bytes = Buffer.allocUnsafe(headerSize + length)
  writePublish(bytes, 0, publish, length, properties)
  return { bytes, packetIdAt: publish.qos === 0 ? 0 : headerSize + 2 + publish.topicEnd - publish.topicStart }
}

/** All of a PUBLISH that comes before its payload. Undefined when the packet is larger than `sizeMax`, or than any packet can be. */
export function encodePublishHead(version: ProtocolVersion, publish: OutgoingPublish, sizeMax: number): Buffer | undefined {
  const properties = version === 5 ? propertiesLength(publish) : -1
  const length = remainingLength(publish, properties)
  const size = 1 + variableIntegerSize(length) + length
  if (size > sizeMax || length > VARIABLE_INTEGER_MAX) return undefined
  const bytes = Buffer.allocUnsafe(size - (publish.payloadEnd - publish.payloadStart))
  writeHead(bytes, 0, publish, length, properties, undefined)
  return bytes
}

/** Length of the properties without their own length. */
function propertiesLength(publish: OutgoingPublish): number {
  let length = publish.headersEnd - publish.headersStart
  if (publish.messageExpirySeconds >= 0) length += 5
  if (publish.topicAlias !== 0) length += 3
  if (publish.offset >= 0) length += 5 + OFFSET_NAME.length + String(publish.offset).length
  const identifiers = publish.identifiers
  for (let at = 0; at < identifiers.length; at++) length += 1 + variableIntegerSize(identifiers[at] as number)
  return length
}

/** `properties` is their length; -1 in 3.x, where there is not even a length. */
function remainingLength(publish: OutgoingPublish, properties: number): number {
  const section = properties < 0 ? 0 : variableIntegerSize(properties) + properties
  return 2 + publish.topicEnd - publish.topicStart + (publish.qos === 0 ? 0 : 2) + section + publish.payloadEnd - publish.payloadStart
}

function writePublish(
  bytes: Buffer,
  from: number,
  publish: OutgoingPublish,
  length: number,
  properties: number,
  copier?: ByteCopier,
): number {
  const { payload, payloadStart, payloadEnd } = publish
  const at = writeHead(bytes, from, publish, length, properties, copier)
  return copier?.copy(bytes, at, payload, payloadStart, payloadEnd) ?? copyBytes(bytes, at, payload, payloadStart, payloadEnd)
}

function writeHead(
  bytes: Buffer,
  from: number,
  publish: OutgoingPublish,
  length: number,
  properties: number,
  copier: ByteCopier | undefined,
): number {
  const { topicBytes, topicStart, topicEnd, qos } = publish
  let at = from
  bytes[at++] = (PACKET.publish << 4) | (publish.dup ? 0x08 : 0) | (qos << 1) | (publish.retain ? 0x01 : 0)
  at = writeVariableInteger(bytes, length, at)
  bytes[at++] = (topicEnd - topicStart) >>> 8
  bytes[at++] = topicEnd - topicStart
  at = copier?.copy(bytes, at, topicBytes, topicStart, topicEnd) ?? copyBytes(bytes, at, topicBytes, topicStart, topicEnd)
  if (qos !== 0) {
    bytes[at++] = publish.packetId >>> 8
    bytes[at++] = publish.packetId
  }
  if (properties === 0) bytes[at++] = 0
  else if (properties > 0) at = writeProperties(bytes, at, publish, properties)
  return at
}

function writeProperties(bytes: Buffer, from: number, publish: OutgoingPublish, length: number): number {
  let at = writeVariableInteger(bytes, length, from)
  const identifiers = publish.identifiers
  for (let next = 0; next < identifiers.length; next++) {
    bytes[at++] = PROPERTY.subscriptionIdentifier
    at = writeVariableInteger(bytes, identifiers[next] as number, at)
  }
  if (publish.messageExpirySeconds >= 0) {
    bytes[at++] = PROPERTY.messageExpiryInterval
    at = bytes.writeUInt32BE(publish.messageExpirySeconds, at)
  }
  if (publish.topicAlias !== 0) {
    bytes[at++] = PROPERTY.topicAlias
    at = bytes.writeUInt16BE(publish.topicAlias, at)
  }
  if (publish.offset >= 0) at = writeOffset(bytes, at, publish.offset)
  return copyBytes(bytes, at, publish.headers, publish.headersStart, publish.headersEnd)
}

function writeOffset(bytes: Buffer, from: number, offset: number): number {
  const digits = String(offset)
  let at = from
  bytes[at++] = PROPERTY.userProperty
  at = bytes.writeUInt16BE(OFFSET_NAME.length, at)
  at = copyBytes(bytes, at, OFFSET_NAME, 0, OFFSET_NAME.length)
  at = bytes.writeUInt16BE(digits.length, at)
  return at + bytes.write(digits, at, 'latin1')
}
