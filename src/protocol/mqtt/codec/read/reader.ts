// SPDX-License-Identifier: Apache-2.0
// Parses a connection's byte stream into packets, in place and in one synchronous loop per chunk. Any violation closes the connection
// with the reason code that the specification prescribes.
//
// Only a trailing partial packet is buffered, and only after its fixed header has passed the type and size checks.

import type { Sliced } from '#base/async/slicer'
import { getUint16 } from '#base/binary/bytes'
import { type AckType, PACKET, type PacketHandler, type ProtocolVersion } from '../packet.ts'
import { ALLOWED, PropertyCursor } from '../property.ts'
import { isReasonFor, REASON_USE } from '../reason-code.ts'
import { variableIntegerSize, writeVariableInteger } from '../variable-integer.ts'
import { ProtocolViolation, VIOLATION } from '../violation.ts'
import { CONNECT_BEGINNING_SIZE, decodeConnect, replyVersionOf } from './connect.ts'
import { decodeAuth, decodeDisconnect } from './disconnect-auth.ts'
import { frameSize, headerViolation, packetTypeOf, repeatedTypeOf } from './frame.ts'
import { PublishReader } from './publish-reader.ts'
import { bridgeRequest, DECODE_SLICE_BYTES, decodeSubscribe, decodeUnsubscribe, type FilterLimits } from './subscribe.ts'

export interface ReaderLimits extends FilterLimits {
  /** Largest packet, in bytes, fixed header included. */
  readonly packetSizeMax: number
  /** Largest CONNECT, which comes from an unauthenticated client. */
  readonly connectSizeMax: number
  /** Most bytes taken while paused. */
  readonly keptSizeMax: number
  /** Most user properties in one packet. */
  readonly userPropertiesMax: number
}

/** The limits without a configuration key bound the memory per packet, and are far above what real clients send. */
export const READER_LIMITS: ReaderLimits = Object.freeze({
  packetSizeMax: 16 * 1024 * 1024,
  // Client id, will topic, will, user name and password have at most 64 KiB each; the rest is for properties.
  connectSizeMax: 1024 * 1024,
  keptSizeMax: 256 * 1024,
  topicLevelsMax: 256,
  filtersMax: 100_000,
  userPropertiesMax: 65_535,
})

const OPEN = 0
const PAUSED = 1
const STOPPED = 2

/** Minimum size of the buffer for a partial packet. An empty buffer above CARRY_KEPT_MAX is released. */
const CARRY_SIZE_MIN = 128
const CARRY_KEPT_MAX = 1024

const EMPTY = Buffer.alloc(0)

function connectPacketOf(body: Buffer): Buffer {
  const header = Buffer.alloc(1 + variableIntegerSize(body.length), PACKET.connect << 4)
  writeVariableInteger(header, body.length, 1)
  return Buffer.concat([header, body])
}

export class PacketReader {
  readonly #handler: PacketHandler
  readonly #limits: ReaderLimits
  readonly #cursor: PropertyCursor
  /** Created by the first PUBLISH, since many clients only subscribe. */
  #publish: PublishReader | undefined
  #version: ProtocolVersion | 0 = 0
  #state = OPEN
  /** CONNECT has been received. */
  #isConnected = false
  #isBridge = false
  /** Set during handler calls, so that `resume` does not re-enter the loop. */
  #isBusy = false
  #holdsPublishes = false
  /** Paused only by `holdPublishes`. */
  #isAtPublish = false
  /** Paused only by `suspend`. */
  #isSuspended = false
  #sizeMax: number
  /** Result of the last remaining length of more than one byte. */
  #length = 0
  #isPadded = false
  #packetCount = 0
  /** Receives each packet before it is decoded. Set only while the connection is traced. */
  tap: ((packet: Buffer) => void) | undefined
  /** Bytes not read yet: `#carry[#carryStart, #carryEnd)`. While open, the beginning of one packet, from 0; while paused, whatever came. */
  #carry: Buffer = EMPTY
  #carryStart = 0
  #carryEnd = 0
  /** Bytes taken since the pause began. */
  #keptSize = 0
  /** A large packet whose decoding was paused. It precedes the carried bytes. */
  #decoding: { readonly slices: Sliced<void>; readonly size: number } | undefined

  /** All readers with the same limits can share one `cursor`, because packets are decoded synchronously. */
  constructor(handler: PacketHandler, limits: ReaderLimits = READER_LIMITS, cursor = new PropertyCursor(limits.userPropertiesMax)) {
    this.#handler = handler
    this.#limits = limits
    this.#sizeMax = Math.min(limits.connectSizeMax, limits.packetSizeMax)
    this.#cursor = cursor
  }

  /** The protocol version from CONNECT, even a malformed one; 0 before that. */
  get version(): ProtocolVersion | 0 {
    return this.#version
  }

  /** Packets passed to the handler so far. */
  get packetCount(): number {
    return this.#packetCount
  }

  get isPaused(): boolean {
    return this.#state === PAUSED
  }

  /** Bytes buffered because of a pause. */
  get keptBytes(): number {
    return this.#state === PAUSED ? this.#carryEnd - this.#carryStart + (this.#decoding?.size ?? 0) : 0
  }

  /** The input that has not been delivered, from the beginning of a packet. Valid until the next call. */
  get unread(): Buffer {
    return this.#carry.subarray(this.#carryStart, this.#carryEnd)
  }

  /** Memory held for bytes that have not been read. */
  get carriedBytes(): number {
    return this.#carry.length + (this.#decoding?.size ?? 0)
  }

  /** Parses a chunk. Any bytes needed later are copied. */
  push(chunk: Buffer): void {
    if (this.#state === STOPPED) return
    if (this.#state === PAUSED) this.#keep(chunk)
    else if (this.#carryEnd === 0) this.#run(chunk, 0, chunk.length)
    else this.#completeCarried(chunk)
    if (this.#carry === chunk) this.#copyCarry()
  }

  /** Pauses after the current packet. Further input is buffered up to `keptSizeMax`, so the caller must pause the channel too. */
  pause(): void {
    this.#isSuspended = false
    this.#isAtPublish = false
    if (this.#state !== OPEN) return
    this.#state = PAUSED
    this.#keptSize = 0
  }

  /**
   * Pauses until `unsuspend`, exempt from `keptSizeMax`. The caller must pause the channel, so that only input that the transport has
   * already read still arrives, such as a large WebSocket message.
   */
  suspend(): void {
    if (this.#state !== OPEN) return
    this.pause()
    this.#isSuspended = true
  }

  /** Resumes, unless the reader has also been paused for another reason. */
  unsuspend(): void {
    if (this.#isSuspended) this.resume()
  }

  /** Goes on with what was kept. Hands over packets before it returns, unless a packet is being handed over now. */
  resume(): void {
    if (this.#state !== PAUSED) return
    this.#state = OPEN
    this.#isSuspended = false
    this.#isAtPublish = false
    if (this.#isBusy) return
    this.#isBusy = true
    this.#continueDecoding()
    this.#isBusy = false
    if (this.#carryEnd === 0) return
    const bytes = this.#carry
    const start = this.#carryStart
    const end = this.#carryEnd
    this.#dropCarry()
    this.#run(bytes, start, end)
  }

  /** Pauses before the next PUBLISH, until `releasePublishes`. */
  holdPublishes(): void {
    this.#holdsPublishes = true
  }

  /** Resumes as `resume` does, unless the reader was paused for another reason. */
  releasePublishes(): void {
    this.#holdsPublishes = false
    if (this.#isAtPublish) this.resume()
  }

  /**
   * Takes over the stream of a reader that is paused after CONNECT, with the input that it has kept. This reader is then paused.
   * `connectBody` is for the tap.
   */
  continueFrom(other: PacketReader, connectBody: Buffer | undefined): void {
    if (connectBody !== undefined) this.tap?.(connectPacketOf(connectBody))
    this.#version = other.#version
    this.#isConnected = other.#isConnected
    this.#isBridge = other.#isBridge
    this.#sizeMax = other.#sizeMax
    this.#packetCount = other.#packetCount
    this.#state = PAUSED
    this.#keptSize = other.#keptSize
    this.#append(other.#carry, other.#carryStart, other.#carryEnd)
  }

  /** Stops permanently and discards any remaining input. */
  stop(): void {
    this.#state = STOPPED
    this.#decoding = undefined
    this.#dropCarry()
  }

  #fail(violation: ProtocolViolation): void {
    this.stop()
    this.#handler.onMalformed(violation)
  }

  /** Delivers the packets in `bytes[start, end)` and buffers the rest. */
  #run(bytes: Buffer, start: number, end: number): void {
    this.#isBusy = true
    const at = this.#deliverAll(bytes, start, end)
    this.#isBusy = false
    if (at === end || this.#state === STOPPED) return
    if (this.#state === PAUSED) {
      // Not copied here, because buffered input may be paused many times.
      this.#carry = bytes
      this.#carryStart = at
      this.#carryEnd = end
    } else this.#append(bytes, at, end)
  }

  /** Delivers whole packets until paused or stopped. Returns the offset reached. */
  #deliverAll(bytes: Buffer, start: number, limit: number): number {
    let at = start
    while (at < limit && this.#state === OPEN) {
      const first = bytes[at] as number
      let type = packetTypeOf(first)
      if (type === 0 && this.#version === 3) type = repeatedTypeOf(first)
      if (type === 0 || (type === PACKET.connect) === this.#isConnected) {
        this.#refuse(first, type)
        return at
      }
      let body = at + 2
      if (body > limit) return at
      let length = bytes[at + 1] as number
      if (length > 0x7f) {
        body = this.#readLength(bytes, at, limit)
        if (body === 0) return at
        length = this.#length
      }
      const end = body + length
      if (end - at > this.#sizeMax) {
        this.#refuseLarge(bytes, body, limit)
        return at
      }
      if (end > limit) return at
      if (this.#holdsPublishes && type === PACKET.publish) {
        this.pause()
        this.#isAtPublish = true
        return at
      }
      if (this.tap !== undefined) this.tap(bytes.subarray(at, end))
      this.#deliver(type, first, bytes, body, end)
      at = end
    }
    return at
  }

  #refuse(first: number, type: number): void {
    if (!this.#isConnected) this.#fail(VIOLATION.connectFirst)
    else this.#fail(type === PACKET.connect ? VIOLATION.connectTwice : headerViolation(first))
  }

  /** Refuses an oversized packet. For a CONNECT, waits for the protocol level first, which the reply needs. */
  #refuseLarge(bytes: Buffer, start: number, limit: number): void {
    if (this.#isConnected) this.#fail(VIOLATION.packetSize)
    else if (limit - start >= CONNECT_BEGINNING_SIZE) {
      this.#version = replyVersionOf(bytes, start, limit)
      this.#fail(VIOLATION.connectSize)
    }
  }

  /**
   * Reads a remaining length of two to four bytes into `#length` and returns where the body begins; 0 when bytes are missing, or when it is wrong.
   * A length with more bytes than it needs is accepted from 3.x clients, whose specification does not forbid it.
   */
  #readLength(bytes: Buffer, at: number, limit: number): number {
    let length = 0
    for (let size = 1; size <= 4; size++) {
      if (at + size >= limit) return 0
      const byte = bytes[at + size] as number
      length |= (byte & 0x7f) << (7 * (size - 1))
      if (byte >= 0x80) continue
      this.#length = length
      this.#isPadded = byte === 0
      if (!this.#isPadded || this.#version !== 5) return at + size + 1
      this.#fail(VIOLATION.variableInteger)
      return 0
    }
    this.#fail(VIOLATION.remainingLength)
    return 0
  }

  #deliver(type: number, first: number, bytes: Buffer, start: number, end: number): void {
    this.#packetCount++
    let violation: ProtocolViolation | undefined
    if (type === PACKET.publish) {
      this.#publish ??= new PublishReader(this.#cursor, this.#limits)
      violation = this.#publish.read(bytes, first, start, end, this.#version as ProtocolVersion)
      if (violation === undefined) this.#handler.onPublish(this.#publish)
    } else if (type >= PACKET.puback && type <= PACKET.pubcomp) violation = this.#deliverAck(type as AckType, bytes, start, end)
    else violation = this.#deliverOther(type, bytes, start, end)
    if (violation !== undefined) this.#fail(violation)
  }

  /** PUBACK, PUBREC, PUBREL, PUBCOMP := packet id u16 | [reason code u8 [properties]]        in brackets: MQTT 5 only */
  #deliverAck(type: AckType, bytes: Buffer, start: number, end: number): ProtocolViolation | undefined {
    const size = end - start
    if (size < 2) return VIOLATION.truncated
    const packetId = getUint16(bytes, start)
    if (packetId === 0) return VIOLATION.packetId
    let reasonCode = 0
    if (size > 2) {
      if (this.#version !== 5) return VIOLATION.trailing
      reasonCode = bytes[start + 2] as number
      const use = type < PACKET.pubrel ? REASON_USE.pubackPubrec : REASON_USE.pubrelPubcomp
      if (!isReasonFor(use, reasonCode)) return VIOLATION.reasonCode
    }
    if (size > 3) {
      const cursor = this.#cursor
      if (cursor.open(bytes, start + 3, end, ALLOWED.ack)) while (cursor.next());
      if (cursor.violation !== undefined) return cursor.violation
      if (cursor.sectionEnd !== end) return VIOLATION.trailing
    }
    this.#handler.onAck(type, packetId, reasonCode)
    return undefined
  }

  #deliverOther(type: number, bytes: Buffer, start: number, end: number): ProtocolViolation | undefined {
    if (type === PACKET.connect) return this.#deliverConnect(bytes, start, end)
    const limits = this.#limits
    const version = this.#version as ProtocolVersion
    if (type === PACKET.subscribe || type === PACKET.unsubscribe) {
      const body = bytes.subarray(start, end)
      // A paused packet outlives the caller's chunk. A carry of that size is never reused.
      const needsCopy = body.length > DECODE_SLICE_BYTES && bytes !== this.#carry
      this.#decoding = { slices: this.#deliverFilters(type, needsCopy ? Buffer.from(body) : body, version), size: body.length }
      this.#continueDecoding()
    } else if (type === PACKET.pingreq) {
      if (start !== end) return VIOLATION.trailing
      this.#handler.onPingreq()
    } else if (type === PACKET.disconnect) {
      const packet = decodeDisconnect(bytes, start, end, version, this.#cursor, limits)
      if (packet instanceof ProtocolViolation) return packet
      this.#handler.onDisconnect(packet)
    } else {
      const packet = version === 5 ? decodeAuth(bytes, start, end, this.#cursor, limits) : VIOLATION.authVersion
      if (packet instanceof ProtocolViolation) return packet
      this.#handler.onAuth(packet)
    }
    return undefined
  }

  *#deliverFilters(type: number, body: Buffer, version: ProtocolVersion): Sliced<void> {
    const decode = type === PACKET.subscribe ? decodeSubscribe : decodeUnsubscribe
    const packet = yield* decode(body, 0, body.length, version, this.#cursor, this.#limits)
    this.#decoding = undefined
    if (packet instanceof ProtocolViolation) this.#fail(packet)
    else if ('identifier' in packet) this.#handler.onSubscribe(this.#isBridge ? bridgeRequest(packet) : packet)
    else this.#handler.onUnsubscribe(packet)
  }

  #continueDecoding(): void {
    while (this.#state === OPEN && this.#decoding?.slices.next().done === false) this.#handler.onDecodeSlice?.()
  }

  #deliverConnect(bytes: Buffer, start: number, end: number): ProtocolViolation | undefined {
    this.#version = replyVersionOf(bytes, start, end)
    if (this.#version === 5 && this.#isPadded) return VIOLATION.variableInteger
    const packet = decodeConnect(bytes, start, end, this.#cursor, this.#limits)
    if (packet instanceof ProtocolViolation) return packet
    this.#isConnected = true
    this.#isBridge = packet.isBridge
    this.#sizeMax = this.#limits.packetSizeMax
    this.#handler.onConnect(packet, bytes.subarray(start, end))
    return undefined
  }

  /**
   * Completes the buffered partial packet, then parses the rest of the chunk. Header bytes are taken one at a time, since each may
   * cause a refusal.
   */
  #completeCarried(chunk: Buffer): void {
    let at = 0
    this.#isBusy = true
    while (this.#carryEnd > 0 && at < chunk.length && !this.#isAtPublish) {
      const missing = frameSize(this.#carry, this.#carryEnd) - this.#carryEnd
      const taken = Math.min(missing, chunk.length - at)
      this.#append(chunk, at, at + taken)
      at += taken
      const carry = this.#carry
      const end = this.#carryEnd
      // Cleared during the handler call, so that a re-entrant call does not see the packet again.
      this.#carryEnd = 0
      if (this.#deliverAll(carry, 0, end) === 0 && this.#state !== STOPPED) this.#carryEnd = end
    }
    this.#isBusy = false
    if (this.#carryEnd === 0) this.#trimCarry()
    if (at === chunk.length || this.#state === STOPPED) return
    // The carried packet is a PUBLISH that is held.
    if (this.#carryEnd > 0) this.#append(chunk, at, chunk.length)
    else this.#run(chunk, at, chunk.length)
  }

  #keep(chunk: Buffer): void {
    if (!this.#isSuspended) this.#keptSize += chunk.length
    if (this.#keptSize > this.#limits.keptSizeMax) this.#fail(VIOLATION.keptBytes)
    else this.#append(chunk, 0, chunk.length)
  }

  /** Adds a copy of bytes to what is carried. Grows by doubling, so that many small chunks cost as little as one, but not beyond a lone packet. */
  #append(bytes: Buffer, start: number, end: number): void {
    const size = this.#carryEnd - this.#carryStart
    const needed = size + end - start
    if (this.#carryStart > 0 || needed > this.#carry.length) {
      const head = size > 0 ? this.unread : bytes.subarray(start, end)
      const packetSize = frameSize(head, head.length)
      const capacity = packetSize >= needed ? Math.min(packetSize, 2 * needed) : Math.max(needed, 2 * size)
      const larger = Buffer.allocUnsafeSlow(Math.max(CARRY_SIZE_MIN, capacity))
      this.#carry.copy(larger, 0, this.#carryStart, this.#carryEnd)
      this.#carry = larger
      this.#carryStart = 0
      this.#carryEnd = size
    }
    bytes.copy(this.#carry, this.#carryEnd, start, end)
    this.#carryEnd = needed
  }

  #copyCarry(): void {
    const bytes = this.#carry
    const start = this.#carryStart
    const end = this.#carryEnd
    this.#dropCarry()
    this.#append(bytes, start, end)
  }

  #trimCarry(): void {
    if (this.#carry.length > CARRY_KEPT_MAX) this.#carry = EMPTY
  }

  #dropCarry(): void {
    this.#carry = EMPTY
    this.#carryStart = 0
    this.#carryEnd = 0
  }
}
