// SPDX-License-Identifier: Apache-2.0
// One client of a load, MQTT 3.1.1 or 5, at any QoS. It has to cost less than the broker that it measures: all clients read into one buffer, packets are walked in place,
// and a burst of messages is one template, repeated and patched.
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { generate, type IConnectPacket, type Packet } from 'mqtt-packet'
import { descriptorOf, writeAtOnce } from '../../../src/runtime/socket/socket-descriptor.ts'

export interface Endpoint {
  readonly port: number
  /** The issuer of the broker's certificate; without it the connection is plain. */
  readonly ca?: Buffer | undefined
  /** Connects with a persistent session. MQTT 3.1.1 only. */
  readonly isPersistent?: boolean | undefined
  readonly will?: IConnectPacket['will']
}

/** Counters shared by all clients of a workload. */
export interface Tally {
  sent: number
  received: number
  /** The end-to-end latency of each message. Undefined if latency is not measured. */
  readonly timesMs: number[] | undefined
  /** Called after each read. */
  onProgress(): void
}

export interface MessageForm {
  readonly topic: string
  readonly qos: 0 | 1 | 2
  readonly payloadBytes: number
  /** Whether each message appends a unique level to the topic. */
  readonly isTopicNew: boolean
  readonly retain?: boolean
}

const TYPE = { connack: 2, publish: 3, puback: 4, pubrec: 5, pubrel: 6, suback: 9, pubcomp: 7 } as const
/** First bytes of acknowledgements. */
const HEAD = { puback: 0x40, pubrec: 0x50, pubrel: 0x62, pubcomp: 0x70 } as const
const PACKET_IDS = 65_535
const TOPIC_DIGITS = 7
const INPUT = Buffer.allocUnsafe(256 * 1024)
/** Holds the acknowledgements of one read. None is longer than its packet, and one packet may have started in the previous read. */
const ANSWERS = Buffer.allocUnsafe(INPUT.length + 4)
const DISCONNECT = Buffer.from([0xe0, 0])
const EMPTY: Buffer = Buffer.alloc(0)

export class Peer {
  readonly #socket: Socket
  readonly #version: 4 | 5
  readonly #tally: Tally
  #descriptor = -1
  /** The buffered start of an incomplete packet. */
  #rest = EMPTY
  #answerBytes = 0
  #onReply: (isGood: boolean) => void = () => {}
  #form: MessageForm | undefined
  #template = EMPTY
  sent = 0
  /** The number of completed QoS 1 and 2 publishes. */
  acknowledged = 0

  private constructor({ port, ca }: Endpoint, version: 4 | 5, tally: Tally) {
    this.#version = version
    this.#tally = tally
    const onread = { buffer: INPUT, callback: (length: number): boolean => this.#read(INPUT.subarray(0, length)) }
    const options = { port, host: '127.0.0.1', noDelay: true, onread }
    this.#socket = ca === undefined ? connect(options) : connectTls({ ...options, ca }).setNoDelay()
    this.#socket.on('error', () => undefined)
    this.#socket.on('close', () => this.#onReply(false))
  }

  static async connect(endpoint: Endpoint, clientId: string, version: 4 | 5, tally: Tally): Promise<Peer> {
    const peer = new Peer(endpoint, version, tally)
    await once(peer.#socket, endpoint.ca === undefined ? 'connect' : 'secureConnect')
    peer.#descriptor = descriptorOf(peer.#socket)
    const { isPersistent, will } = endpoint
    await peer.#ask({
      cmd: 'connect',
      protocolVersion: version,
      clientId,
      clean: isPersistent !== true,
      keepalive: 600,
      ...(will && { will }),
    })
    return peer
  }

  subscribe(filters: readonly string[], qos: 0 | 1 | 2): Promise<void> {
    return this.#ask({ cmd: 'subscribe', messageId: 1, subscriptions: filters.map((topic) => ({ topic, qos })) })
  }

  /** Sets the template that `publish` sends. */
  prepare(form: MessageForm): void {
    const topic = form.isTopicNew ? `${form.topic}/${'0'.repeat(TOPIC_DIGITS)}` : form.topic
    const payload = Buffer.alloc(form.payloadBytes, 'x')
    this.#form = form
    this.#template = this.#encode({ cmd: 'publish', topic, payload, qos: form.qos, messageId: 1, dup: false, retain: form.retain === true })
  }

  /** Sends a burst of messages in one write. Each payload begins with a timestamp. */
  publish(count: number): void {
    const { qos, payloadBytes, isTopicNew } = this.#form as MessageForm
    const size = this.#template.length
    const payloadAt = size - payloadBytes
    const topicEnd = payloadAt - (this.#version === 5 ? 1 : 0) - (qos > 0 ? 2 : 0)
    this.#template.writeDoubleLE(performance.now(), payloadAt)
    const bytes = count === 1 ? this.#template : Buffer.allocUnsafe(size * count).fill(this.#template)
    for (let index = 0; (qos > 0 || isTopicNew) && index < count; index++) {
      const number = this.sent + index
      if (qos > 0) bytes.writeUInt16BE((number % PACKET_IDS) + 1, index * size + topicEnd)
      if (isTopicNew) bytes.write(String(number).padStart(TOPIC_DIGITS, '0'), index * size + topicEnd - TOPIC_DIGITS, TOPIC_DIGITS)
    }
    this.sent += count
    this.#tally.sent += count
    this.#write(bytes)
  }

  /** Resolves when the connection is closed. */
  async disconnect(): Promise<void> {
    await once(this.#socket.end(DISCONNECT), 'close')
  }

  /** Closes with a reset if possible, because tens of thousands of ports in TIME_WAIT would slow the next workload. */
  close(): void {
    if ('encrypted' in this.#socket || this.#socket.destroyed) this.#socket.destroy()
    else this.#socket.resetAndDestroy()
  }

  /** Bypasses the stream where it can. The caller may reuse `bytes`. */
  #write(bytes: Buffer): void {
    const socket = this.#socket
    const taken = socket.writable && socket.writableLength === 0 ? writeAtOnce(this.#descriptor, bytes) : 0
    if (taken < bytes.length) socket.write(Buffer.from(bytes.subarray(taken)))
  }

  #encode(packet: Packet): Buffer {
    return generate(packet, { protocolVersion: this.#version })
  }

  #ask(packet: Packet): Promise<void> {
    this.#socket.write(this.#encode(packet))
    return new Promise((resolve, reject) => {
      this.#onReply = (isGood) => (isGood ? resolve() : reject(new Error(`the broker has refused a ${packet.cmd}`)))
    })
  }

  #read(chunk: Buffer): boolean {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    let at = 0
    for (;;) {
      let length = 0
      let body = at + 1
      let byte = 0x80
      for (let shift = 0; body < bytes.length && byte >= 0x80; shift += 7) {
        byte = bytes[body++] as number
        length |= (byte & 0x7f) << shift
      }
      if (byte >= 0x80 || body + length > bytes.length) break
      this.#take(bytes, bytes[at] as number, body, body + length)
      at = body + length
    }
    this.#rest = at === bytes.length ? EMPTY : Buffer.from(bytes.subarray(at))
    if (this.#answerBytes > 0) this.#write(ANSWERS.subarray(0, this.#answerBytes))
    this.#answerBytes = 0
    this.#tally.onProgress()
    return true
  }

  #take(bytes: Buffer, head: number, body: number, end: number): void {
    const type = head >> 4
    if (type === TYPE.publish) this.#receive(bytes, (head >> 1) & 3, body)
    else if (type === TYPE.puback || type === TYPE.pubcomp) this.acknowledged++
    else if (type === TYPE.pubrec) this.#answer(HEAD.pubrel, bytes, body)
    else if (type === TYPE.pubrel) this.#answer(HEAD.pubcomp, bytes, body)
    else if (type === TYPE.connack) this.#onReply(bytes[body + 1] === 0)
    else if (type === TYPE.suback) this.#onReply((bytes[end - 1] as number) < 0x80)
  }

  #receive(bytes: Buffer, qos: number, body: number): void {
    this.#tally.received++
    const topicEnd = body + 2 + (((bytes[body] as number) << 8) | (bytes[body + 1] as number))
    if (qos > 0) this.#answer(qos === 1 ? HEAD.puback : HEAD.pubrec, bytes, topicEnd)
    if (this.#tally.timesMs === undefined) return
    const propertiesAt = topicEnd + (qos > 0 ? 2 : 0)
    const payloadAt = this.#version === 5 ? propertiesAt + 1 + (bytes[propertiesAt] as number) : propertiesAt
    this.#tally.timesMs.push(performance.now() - bytes.readDoubleLE(payloadAt))
  }

  #answer(head: number, bytes: Buffer, packetIdAt: number): void {
    const at = this.#answerBytes
    ANSWERS[at] = head
    ANSWERS[at + 1] = 2
    ANSWERS[at + 2] = bytes[packetIdAt] as number
    ANSWERS[at + 3] = bytes[packetIdAt + 1] as number
    this.#answerBytes += 4
  }
}

/** The number of concurrent connects, below every broker's listen backlog. */
const CONNECTING = 100

/** Connects `count` clients in batches. */
export async function gather<T>(count: number, make: (index: number) => Promise<T>): Promise<T[]> {
  const made: T[] = []
  while (made.length < count) {
    const first = made.length
    made.push(...(await Promise.all(Array.from({ length: Math.min(CONNECTING, count - first) }, (_, at) => make(first + at)))))
  }
  return made
}

/** Counters for clients that neither publish nor receive. */
export const idleTally = (): Tally => ({ sent: 0, received: 0, timesMs: undefined, onProgress: () => {} })
