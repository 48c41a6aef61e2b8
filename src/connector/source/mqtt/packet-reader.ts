// SPDX-License-Identifier: Apache-2.0
// Splits what a remote broker sends into packets. PUBLISH is parsed here, because mqtt-packet loses the order of user properties, and
// would buffer a message of any size.
import { type IPublishPacket, type Packet, parser } from 'mqtt-packet'
import { ByteReader } from '#base/binary/byte-reader'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Mutable } from '#base/mutable'
import type { MessageProperties } from '#contract/client/message-client'

const PUBLISH = 3
const FIXED_HEADER_BYTES_MAX = 5
/** The longest topic, with its length and a packet id. */
const ADDRESS_BYTES_MAX = 2 + 0xffff + 2
const EMPTY: Buffer = Buffer.alloc(0)

export interface Publish extends IPublishPacket {
  readonly payload: Buffer
  /** `properties` has only the expiry and the subscription identifiers. */
  readonly forwarded: MessageProperties
  /** Set for a packet above the size limit, of which only the topic and the packet id are read. */
  readonly oversizeBytes?: number
}

export type RemotePacket = Exclude<Packet, IPublishPacket> | Publish

const malformed = (problem: string): PlatformError => new PlatformError(ERROR_CODES.invalid, `a packet ${problem}`)

export class PacketReader {
  readonly #isVersion5: boolean
  readonly #bytesMax: number
  readonly #onPacket: (packet: RemotePacket) => void
  readonly #parser: ReturnType<typeof parser>
  #chunks: Buffer[] = []
  #bufferedBytes = 0
  /** Nothing can be parsed before this many bytes are buffered. */
  #neededBytes = 0
  /** What has yet to arrive of an oversized packet. */
  #skippedBytes = 0

  constructor(protocolLevel: number, bytesMax: number, onPacket: (packet: RemotePacket) => void) {
    this.#isVersion5 = protocolLevel === 5
    this.#bytesMax = bytesMax
    this.#onPacket = onPacket
    this.#parser = parser({ protocolVersion: protocolLevel } as never)
    this.#parser.on('packet', (packet) => onPacket(packet as RemotePacket))
    this.#parser.on('error', ({ message }: Error) => {
      throw new PlatformError(ERROR_CODES.invalid, message)
    })
  }

  /** Throws invalid, after which the connection must end. */
  push(chunk: Buffer): void {
    const kept = this.#skip(chunk)
    if (kept.length === 0) return
    this.#chunks.push(kept)
    this.#bufferedBytes += kept.length
    if (this.#bufferedBytes < this.#neededBytes) return
    let rest = Buffer.concat(this.#chunks) as Buffer
    while (this.#readFirst(rest)) rest = this.#skip(rest)
    this.#chunks = [rest]
    this.#bufferedBytes = rest.length
  }

  #skip(bytes: Buffer): Buffer {
    const count = Math.min(this.#skippedBytes, bytes.length)
    this.#skippedBytes -= count
    return bytes.subarray(count)
  }

  /** Reads the packet at the start of `bytes`, and marks it as skipped. False if more must arrive first. */
  #readFirst(bytes: Buffer): boolean {
    this.#neededBytes = 0
    if (!bytes.subarray(1, FIXED_HEADER_BYTES_MAX).some((byte) => byte < 0x80)) {
      if (bytes.length >= FIXED_HEADER_BYTES_MAX) throw malformed('has an invalid length')
      return false
    }
    const header = new ByteReader(bytes, malformed)
    const [first, length] = [header.uint8(), header.varint()]
    const isPublish = first >> 4 === PUBLISH
    // The limit is that of the payload, which the source checks.
    const isOversize = length > this.#bytesMax + ADDRESS_BYTES_MAX
    if (isOversize && !isPublish) throw malformed(`has ${length} bytes`)
    this.#neededBytes = header.offset + (isOversize ? ADDRESS_BYTES_MAX : length)
    if (bytes.length < this.#neededBytes) return false
    this.#skippedBytes = header.offset + length
    if (!isPublish) this.#parser.parse(bytes.subarray(0, this.#neededBytes))
    else {
      const body = new ByteReader(bytes.subarray(header.offset, this.#neededBytes), malformed)
      const address = readAddress(first, body)
      if (isOversize) this.#onPacket({ ...address, forwarded: {}, payload: EMPTY, oversizeBytes: length })
      else
        this.#onPacket({ ...address, ...readProperties(this.#isVersion5 ? body.varBytes() : EMPTY), payload: body.bytes(body.remaining) })
    }
    return true
  }
}

function readAddress(first: number, body: ByteReader) {
  const qos = (first >> 1) & 3
  if (qos === 3) throw malformed('has QoS 3')
  const topic = readText(body)
  const messageId = qos === 0 ? 0 : body.uint16()
  return { cmd: 'publish', topic, messageId, qos: qos as 0 | 1 | 2, dup: (first & 8) !== 0, retain: (first & 1) !== 0 } as const
}

const readText = (reader: ByteReader): string => reader.bytes(reader.uint16()).toString()

/** MQTT 5, section 3.3.2.3. A topic alias is not expected, because CONNECT allows none. */
function readProperties(bytes: Buffer): Pick<Publish, 'properties' | 'forwarded'> {
  const reader = new ByteReader(bytes, malformed)
  const forwarded: Mutable<MessageProperties> = {}
  const userProperties: (readonly [string, string])[] = []
  const properties: { messageExpiryInterval?: number; subscriptionIdentifier: number[] } = { subscriptionIdentifier: [] }
  while (reader.remaining > 0) {
    const id = reader.uint8()
    if (id === 0x01) forwarded.isText = reader.uint8() === 1 || undefined
    else if (id === 0x02) properties.messageExpiryInterval = reader.uint32()
    else if (id === 0x03) forwarded.contentType = readText(reader)
    else if (id === 0x08) forwarded.responseTopic = readText(reader)
    else if (id === 0x09) forwarded.correlationData = reader.bytes(reader.uint16())
    else if (id === 0x0b) properties.subscriptionIdentifier.push(reader.varint())
    else if (id === 0x26) userProperties.push([readText(reader), readText(reader)])
    else throw malformed(`has the unexpected property ${id}`)
  }
  if (userProperties.length > 0) forwarded.userProperties = userProperties
  return { properties, forwarded }
}
