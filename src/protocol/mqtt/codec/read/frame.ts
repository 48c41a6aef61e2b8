// SPDX-License-Identifier: Apache-2.0
// The fixed header: type, flags, remaining length (MQTT 5 section 2.1).
import { PACKET } from '../packet.ts'
import { type ProtocolViolation, VIOLATION } from '../violation.ts'

const TYPE_OF = new Uint8Array(256)
for (const type of [PACKET.connect, PACKET.puback, PACKET.pubrec, PACKET.pubcomp, PACKET.pingreq, PACKET.disconnect, PACKET.auth])
  TYPE_OF[type << 4] = type
for (const type of [PACKET.pubrel, PACKET.subscribe, PACKET.unsubscribe]) TYPE_OF[(type << 4) | 0x02] = type
// QoS 0 to 2, with or without RETAIN; DUP only above QoS 0.
for (const flags of [0x0, 0x1, 0x2, 0x3, 0x4, 0x5, 0xa, 0xb, 0xc, 0xd]) TYPE_OF[(PACKET.publish << 4) | flags] = PACKET.publish

/** The packet type for a first byte; 0 if a client may not send it. */
export const packetTypeOf = (first: number): number => TYPE_OF[first] as number

/** The packet type of an MQTT 3.1 retransmission, which sets DUP on PUBREL, SUBSCRIBE and UNSUBSCRIBE. */
export function repeatedTypeOf(first: number): number {
  const type = first >> 4
  const isRepeatable = type === PACKET.pubrel || type === PACKET.subscribe || type === PACKET.unsubscribe
  return isRepeatable && (first & 0x0f) === 0x0a ? type : 0
}

const SERVER_TYPES: readonly number[] = [PACKET.connack, PACKET.suback, PACKET.unsuback, PACKET.pingresp]

/** Why a first byte has no type. */
export function headerViolation(first: number): ProtocolViolation {
  const type = first >> 4
  if (type === PACKET.publish) return (first & 0x06) === 0x06 ? VIOLATION.publishQos : VIOLATION.publishDup
  if (type === 0) return VIOLATION.packetType
  return SERVER_TYPES.includes(type) ? VIOLATION.fromServerOnly : VIOLATION.headerFlags
}

/** The size of the packet whose first `size` bytes are in `bytes`. While its fixed header is incomplete, returns `size + 1`. */
export function frameSize(bytes: Buffer, size: number): number {
  let length = 0
  for (let at = 1; at < size && at < 5; at++) {
    const byte = bytes[at] as number
    length |= (byte & 0x7f) << (7 * (at - 1))
    if (byte < 0x80) return at + 1 + length
  }
  return size + 1
}

/** Bounds the time of `countPackets`. */
const COUNTED_PACKETS_MAX = 16_384

/** Counts the packets of a type without decoding any. The input begins with a packet in `head`, and continues in `tail`. */
export function countPackets(type: number, head: Buffer, tail?: Buffer): number {
  const byteAt = (at: number): number => (at < head.length ? head[at] : tail?.[at - head.length]) ?? 0
  const end = head.length + (tail?.length ?? 0)
  let count = 0
  for (let at = 0, packets = 0; at < end && packets < COUNTED_PACKETS_MAX; packets++) {
    if (packetTypeOf(byteAt(at++)) === type) count++
    let length = 0
    for (let shift = 0, byte = 0x80; byte >= 0x80 && shift < 28; shift += 7) {
      byte = byteAt(at++)
      length |= (byte & 0x7f) << shift
    }
    at += length
  }
  return count
}
