// SPDX-License-Identifier: Apache-2.0
// An MQTT 3.1.1 load generator: writes packets from templates, parses input in place, acknowledges QoS 1 and counts messages.
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'

const TYPE = { connack: 2, publish: 3, puback: 4, suback: 9, pingresp: 13 } as const
const PACKET_IDS = 65_535
/** The size of one socket write. */
const WRITE_BYTES = 64 * 1024

export interface LoadMessage {
  readonly topic: string
  readonly payload: Buffer
}

export interface LoadSession {
  readonly clean: boolean
  readonly login?: { readonly username: string; readonly password: string }
  /** The topic of a will of QoS 1. */
  readonly will?: string | undefined
  /** Called with the payload offset of each QoS 1 message. */
  readonly onPayload?: (bytes: Buffer, at: number) => void
}

interface Waiter {
  readonly done: () => boolean
  readonly resolve: () => void
}

export class LoadClient {
  readonly #socket: Socket
  #rest: Buffer = Buffer.alloc(0)
  #waiters: Waiter[] = []
  #closed = false
  #connacks = 0
  #subacks = 0
  #pingresps = 0
  #packetId = 0
  sessionPresent = false
  /** The number of PUBACKs received. */
  acknowledged = 0
  /** The number of messages received. */
  received = 0
  /** performance.now() of the first and of the last message. */
  firstAtMs = 0
  lastAtMs = 0
  #onPayload: LoadSession['onPayload']

  private constructor(socket: Socket) {
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    socket.on('error', () => undefined)
    socket.on('close', () => {
      this.#closed = true
      this.#wake()
    })
  }

  static async connect(port: number, clientId: string, { clean, login, will, onPayload }: LoadSession): Promise<LoadClient> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    await once(socket, 'connect')
    const client = new LoadClient(socket)
    client.#onPayload = onPayload
    const flags = (clean ? 0x02 : 0) | (will === undefined ? 0 : 0x0c) | (login === undefined ? 0 : 0xc0)
    const variable = Buffer.from([0, 4, 0x4d, 0x51, 0x54, 0x54, 4, flags, 0, 0])
    const words = will === undefined ? [clientId] : [clientId, will, 'gone']
    if (login !== undefined) words.push(login.username, login.password)
    socket.write(packet(0x10, Buffer.concat([variable, ...words.map(text)])))
    await client.until(() => client.#connacks > 0)
    return client
  }

  async subscribe(filter: string, qos: 0 | 1): Promise<void> {
    const wanted = this.#subacks + 1
    this.#socket.write(packet(0x82, Buffer.concat([Buffer.from([0, 1]), text(filter), Buffer.from([qos])])))
    await this.until(() => this.#subacks >= wanted)
  }

  /** Publishes with QoS 0: nothing answers. */
  publishQos0(messages: Iterable<LoadMessage>): void {
    this.#socket.write(Buffer.concat(Array.from(messages, unnumbered)))
  }

  /** Publishes with QoS 1, and does not wait for acknowledgements. */
  publishAhead(messages: Iterable<LoadMessage>): void {
    this.#socket.write(Buffer.concat(Array.from(messages, (message) => this.#numbered(message, false))))
  }

  /** Pre-encodes `count` copies of a message for `write`. Encoding on every send would be slower than the server. */
  prepare(message: LoadMessage, qos: 0 | 1, count: number): Buffer {
    const encode = (): Buffer => (qos === 0 ? unnumbered(message) : this.#numbered(message, false))
    return Buffer.concat(Array.from({ length: count }, encode))
  }

  write(packets: Buffer): void {
    this.#socket.write(packets)
  }

  /** Publishes with QoS 1, `window` ahead of the acknowledgements; resolves when all are acknowledged. */
  async publish(messages: Iterable<LoadMessage>, options: { readonly window?: number; readonly retain?: boolean } = {}): Promise<number> {
    const { window = 1000, retain = false } = options
    const before = this.acknowledged
    let sent = 0
    let pending: Buffer[] = []
    let bytes = 0
    const flush = (): void => {
      this.#socket.write(Buffer.concat(pending))
      pending = []
      bytes = 0
    }
    for (const message of messages) {
      if (sent - (this.acknowledged - before) >= window) {
        flush()
        await this.until(() => sent - (this.acknowledged - before) <= window / 2)
      }
      const encoded = this.#numbered(message, retain)
      pending.push(encoded)
      bytes += encoded.length
      sent++
      if (bytes >= WRITE_BYTES) flush()
    }
    flush()
    await this.until(() => this.acknowledged - before === sent)
    return sent
  }

  /** Resolves when the server has answered. */
  async ping(): Promise<void> {
    const wanted = this.#pingresps + 1
    this.#socket.write(Buffer.from([0xc0, 0]))
    await this.until(() => this.#pingresps >= wanted)
  }

  untilReceived(count: number): Promise<void> {
    return this.until(() => this.received >= count)
  }

  /** Resolves when the server has answered everything that was sent before. */
  async disconnect(): Promise<void> {
    this.#socket.write(Buffer.from([0xe0, 0]))
    if (!this.#closed) await once(this.#socket, 'close')
  }

  destroy(): void {
    this.#socket.destroy()
  }

  /** Rejects when the connection closes first. */
  async until(done: () => boolean): Promise<void> {
    if (!done()) await new Promise<void>((resolve) => this.#waiters.push({ done, resolve }))
    if (!done()) throw new Error('the connection was closed by the server')
  }

  #numbered({ topic, payload }: LoadMessage, retain: boolean): Buffer {
    this.#packetId = (this.#packetId % PACKET_IDS) + 1
    const id = Buffer.from([this.#packetId >> 8, this.#packetId & 0xff])
    return packet(retain ? 0x33 : 0x32, Buffer.concat([text(topic), id, payload]))
  }

  #wake(): void {
    const ready = this.#waiters.filter((waiter) => this.#closed || waiter.done())
    if (ready.length === 0) return
    this.#waiters = this.#waiters.filter((waiter) => !ready.includes(waiter))
    for (const waiter of ready) waiter.resolve()
  }

  #onData(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    const acknowledgements: number[] = []
    const receivedBefore = this.received
    let at = 0
    for (;;) {
      let length = 0
      let begin = at + 1
      let shift = 0
      let byte = 0x80
      while (begin < bytes.length && (byte & 0x80) !== 0) {
        byte = bytes[begin++] as number
        length |= (byte & 0x7f) << shift
        shift += 7
      }
      if ((byte & 0x80) !== 0 || begin + length > bytes.length) break
      this.#onPacket(bytes, at, begin, acknowledgements)
      at = begin + length
    }
    this.#rest = bytes.subarray(at)
    if (this.received > receivedBefore) this.lastAtMs = performance.now()
    if (acknowledgements.length > 0) this.#socket.write(Buffer.from(acknowledgements))
    this.#wake()
  }

  #onPacket(bytes: Buffer, at: number, begin: number, acknowledgements: number[]): void {
    const head = bytes[at] as number
    const type = head >> 4
    if (type === TYPE.puback) this.acknowledged++
    else if (type === TYPE.publish) {
      if (this.received++ === 0) this.firstAtMs = performance.now()
      if ((head & 0x06) === 0) return
      const id = begin + 2 + bytes.readUInt16BE(begin)
      acknowledgements.push(0x40, 2, bytes[id] as number, bytes[id + 1] as number)
      this.#onPayload?.(bytes, id + 2)
    } else if (type === TYPE.connack) {
      // Waiters see the error as a closed connection.
      if (bytes[begin + 1] !== 0) {
        this.#socket.destroy()
        return
      }
      this.sessionPresent = bytes[begin] === 1
      this.#connacks++
    } else if (type === TYPE.suback) this.#subacks++
    else if (type === TYPE.pingresp) this.#pingresps++
  }
}

const text = (words: string): Buffer => {
  const bytes = Buffer.from(words)
  return Buffer.concat([Buffer.from([bytes.length >> 8, bytes.length & 0xff]), bytes])
}

const unnumbered = ({ topic, payload }: LoadMessage): Buffer => packet(0x30, Buffer.concat([text(topic), payload]))

function packet(head: number, body: Buffer): Buffer {
  const header = [head]
  let left = body.length
  do {
    const low = left & 0x7f
    left >>= 7
    header.push(left > 0 ? low | 0x80 : low)
  } while (left > 0)
  return Buffer.concat([Buffer.from(header), body])
}
