// SPDX-License-Identifier: Apache-2.0
// Summarizes packets of either direction for packet traces. Parsing is best effort and never fails. User names, passwords and will
// messages are omitted.
import type { PacketSummary } from '#broker'
import { PACKET, type ProtocolVersion } from './packet.ts'
import { PROPERTY } from './property.ts'
import { readVariableInteger, variableIntegerSize } from './variable-integer.ts'

const NAMES = Object.freeze([
  ...['RESERVED', 'CONNECT', 'CONNACK', 'PUBLISH', 'PUBACK', 'PUBREC', 'PUBREL', 'PUBCOMP'],
  ...['SUBSCRIBE', 'SUBACK', 'UNSUBSCRIBE', 'UNSUBACK', 'PINGREQ', 'PINGRESP', 'DISCONNECT', 'AUTH'],
])

/** How much of a payload or list a trace shows. */
const PAYLOAD_BYTES_MAX = 100
const ENTRIES_MAX = 20

/** Calls `visit` for each packet in `bytes`, which holds only whole packets. */
export function summarizePackets(bytes: Buffer, version: ProtocolVersion, visit: (packet: PacketSummary) => void): void {
  for (let at = 0; at < bytes.length; ) {
    const first = bytes[at] as number
    const length = Math.max(0, readVariableInteger(bytes, at + 1, bytes.length))
    const start = at + 1 + variableIntegerSize(length)
    const end = Math.min(start + length, bytes.length)
    const type = first >> 4
    visit({ type: NAMES[type] as string, bytes: end - at, ...fieldsOf(type, first, new LenientReader(bytes, start, end), version) })
    at = end
  }
}

function fieldsOf(type: number, first: number, reader: LenientReader, version: ProtocolVersion): Partial<PacketSummary> {
  const isV5 = version === 5
  switch (type) {
    case PACKET.connect:
      return connectFields(reader)
    case PACKET.connack:
      reader.uint8()
      return { reasonCode: reader.uint8() }
    case PACKET.publish:
      return publishFields(first, reader, isV5)
    case PACKET.subscribe:
    case PACKET.unsubscribe: {
      const packetId = reader.uint16()
      if (isV5) reader.skip(reader.varint())
      const filters: string[] = []
      while (reader.left > 0 && filters.length < ENTRIES_MAX) {
        const filter = reader.text()
        filters.push(type === PACKET.subscribe ? `${filter} (QoS ${reader.uint8() & 3})` : filter)
      }
      return { packetId, filters }
    }
    case PACKET.suback:
    case PACKET.unsuback: {
      const packetId = reader.uint16()
      if (isV5) reader.skip(reader.varint())
      return { packetId, ...(reader.left > 0 && { reasonCodes: [...reader.rest(ENTRIES_MAX)] }) }
    }
    case PACKET.puback:
    case PACKET.pubrec:
    case PACKET.pubrel:
    case PACKET.pubcomp:
      return { packetId: reader.uint16(), ...(isV5 && { reasonCode: reader.uint8() }) }
    case PACKET.disconnect:
    case PACKET.auth:
      return isV5 ? { reasonCode: reader.uint8() } : {}
    default:
      return {}
  }
}

function connectFields(reader: LenientReader): Partial<PacketSummary> {
  reader.text()
  const level = reader.uint8()
  // Flags and keep alive.
  reader.skip(3)
  if (level === 5) reader.skip(reader.varint())
  return { clientId: reader.text() }
}

function publishFields(first: number, reader: LenientReader, isV5: boolean): Partial<PacketSummary> {
  const topic = reader.text()
  const qos = (first >> 1) & 3
  const packetId = qos > 0 ? reader.uint16() : undefined
  const propertiesSize = isV5 ? reader.varint() : 0
  const topicAlias = isV5 && topic === '' ? reader.within(propertiesSize).topicAlias() : undefined
  reader.skip(propertiesSize)
  return {
    ...(topic !== '' && { topic }),
    ...(topicAlias !== undefined && { topicAlias }),
    qos,
    retain: (first & 1) === 1,
    duplicate: (first & 8) === 8,
    ...(packetId !== undefined && { packetId }),
    payloadBytes: reader.left,
    payload: Buffer.from(reader.rest(PAYLOAD_BYTES_MAX)),
  }
}

/** A field reader that returns zeros past the end. */
class LenientReader {
  readonly #bytes: Buffer
  readonly #end: number
  #at: number

  constructor(bytes: Buffer, start: number, end: number) {
    this.#bytes = bytes
    this.#at = start
    this.#end = end
  }

  get left(): number {
    return this.#end - this.#at
  }

  /** A reader for the next `size` bytes. */
  within(size: number): LenientReader {
    return new LenientReader(this.#bytes, this.#at, Math.min(this.#at + size, this.#end))
  }

  skip(size: number): void {
    this.#at = Math.min(this.#at + size, this.#end)
  }

  /** Returns a copy, because packet buffers are reused. */
  rest(sizeMax: number): Buffer {
    return Buffer.from(this.#bytes.subarray(this.#at, Math.min(this.#at + sizeMax, this.#end)))
  }

  uint8(): number {
    return this.left > 0 ? (this.#bytes[this.#at++] as number) : 0
  }

  uint16(): number {
    return (this.uint8() << 8) | this.uint8()
  }

  varint(): number {
    const value = Math.max(0, readVariableInteger(this.#bytes, this.#at, this.#end))
    this.skip(variableIntegerSize(value))
    return value
  }

  text(): string {
    const length = this.uint16()
    const start = this.#at
    this.skip(length)
    return this.#bytes.toString('utf8', start, this.#at)
  }

  /** Finds the Topic Alias among the properties of a PUBLISH. */
  topicAlias(): number | undefined {
    while (this.left > 0) {
      switch (this.uint8()) {
        case PROPERTY.topicAlias:
          return this.uint16()
        case PROPERTY.payloadFormatIndicator:
          this.skip(1)
          break
        case PROPERTY.messageExpiryInterval:
          this.skip(4)
          break
        case PROPERTY.subscriptionIdentifier:
          this.varint()
          break
        case PROPERTY.userProperty:
          this.skip(this.uint16())
          this.skip(this.uint16())
          break
        default:
          this.skip(this.uint16())
      }
    }
    return undefined
  }
}
