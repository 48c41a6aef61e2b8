// SPDX-License-Identifier: Apache-2.0
// Encodes and splits the few MQTT packets that a benchmark needs. Built for speed: the broker's packets are not validated.

export type Version = 3 | 4 | 5

export const TYPE = {
  connack: 2,
  publish: 3,
  puback: 4,
  pubrec: 5,
  pubrel: 6,
  pubcomp: 7,
  suback: 9,
} as const

export interface Login {
  readonly version: Version
  readonly keepaliveSeconds: number
  readonly username: string | undefined
  readonly password: string | undefined
}

const NO_PROPERTIES = Buffer.of(0)
const EMPTY = Buffer.alloc(0)
export const PINGREQ = Buffer.of(0xc0, 0)
export const DISCONNECT = Buffer.of(0xe0, 0)

export function connectPacket(clientId: string, { version, keepaliveSeconds, username, password }: Login): Buffer {
  const flags = 0x02 | (username === undefined ? 0 : 0x80) | (password === undefined ? 0 : 0x40)
  return packet(0x10, [
    text(version === 3 ? 'MQIsdp' : 'MQTT'),
    Buffer.of(version, flags, keepaliveSeconds >> 8, keepaliveSeconds & 0xff),
    propertiesOf(version),
    text(clientId),
    username === undefined ? EMPTY : text(username),
    password === undefined ? EMPTY : text(password),
  ])
}

export const subscribePacket = (version: Version, filter: string, qos: number): Buffer =>
  packet(0x82, [Buffer.of(0, 1), propertiesOf(version), text(filter), Buffer.of(qos)])

/** Builds a PUBACK, PUBREC, PUBREL or PUBCOMP for the packet id at offset `at`. */
export const replyTo = (type: number, bytes: Buffer, at: number): readonly number[] => [
  (type << 4) | (type === TYPE.pubrel ? 2 : 0),
  2,
  bytes[at] as number,
  bytes[at + 1] as number,
]

/** A pre-encoded PUBLISH. Only the packet id and the timestamp change between sends. */
export interface PublishTemplate {
  readonly bytes: Buffer
  /** -1 at QoS 0. */
  readonly packetIdAt: number
  /** Offset of the timestamp, a double at the start of the payload; -1 if the payload is too short. */
  readonly timeAt: number
}

const TIME_BYTES = 8

export function publishTemplate(version: Version, topic: string, qos: number, size: number): PublishTemplate {
  const id = qos === 0 ? EMPTY : Buffer.alloc(2)
  const bytes = packet(0x30 | (qos << 1), [text(topic), id, propertiesOf(version), Buffer.alloc(size, 'x')])
  const payloadAt = bytes.length - size
  const packetIdAt = qos === 0 ? -1 : payloadAt - 2 - (version === 5 ? 1 : 0)
  return { bytes, packetIdAt, timeAt: size < TIME_BYTES ? -1 : payloadAt }
}

const propertiesOf = (version: Version): Buffer => (version === 5 ? NO_PROPERTIES : EMPTY)

function text(words: string): Buffer {
  const bytes = Buffer.from(words)
  return Buffer.concat([Buffer.of(bytes.length >> 8, bytes.length & 0xff), bytes])
}

function packet(head: number, parts: readonly Buffer[]): Buffer {
  const length: number[] = []
  let left = parts.reduce((sum, part) => sum + part.length, 0)
  do {
    const low = left % 128
    left = Math.floor(left / 128)
    length.push(left > 0 ? low | 0x80 : low)
  } while (left > 0)
  return Buffer.concat([Buffer.of(head, ...length), ...parts])
}

/** Splits a byte stream into packets. */
export class PacketSplitter {
  #rest: Buffer = EMPTY

  /** Calls `onPacket` with each complete packet's first byte and the bounds of its body. */
  push(chunk: Buffer, onPacket: (head: number, bytes: Buffer, begin: number, end: number) => void): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    let at = 0
    for (;;) {
      let begin = at + 1
      let length = 0
      let factor = 1
      let byte = 0x80
      while (begin < bytes.length && byte >= 0x80) {
        byte = bytes[begin++] as number
        length += (byte & 0x7f) * factor
        factor *= 128
      }
      if (byte >= 0x80 || begin + length > bytes.length) break
      onPacket(bytes[at] as number, bytes, begin, begin + length)
      at = begin + length
    }
    this.#rest = bytes.subarray(at)
  }
}
