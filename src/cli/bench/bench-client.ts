// SPDX-License-Identifier: Apache-2.0
// A minimal MQTT client for benchmarks. It allocates no promise per message, so one process can run thousands.
import type { Clock } from '#base/port/clock'
import {
  connectPacket,
  DISCONNECT,
  type Login,
  PacketSplitter,
  PINGREQ,
  type PublishTemplate,
  replyTo,
  subscribePacket,
  TYPE,
  type Version,
} from './bench-packets.ts'
import type { BenchShell, BenchSocket, SocketAddress, SocketHandler } from './bench-shell.ts'

/** Receives the events of all clients of a run. */
export interface BenchEvents {
  connected(delayMs: number): void
  /** The connection failed, was refused, or was lost. */
  failed(reason: string, wasConnected: boolean): void
  subscribed(isGranted: boolean): void
  acknowledged(delayMs: number, isAccepted: boolean): void
  /** The payload starts at offset `payloadAt` of `bytes`. */
  received(bytes: Buffer, payloadAt: number, nowMs: number): void
}

const REFUSED_FROM = 0x80

export class BenchClient implements SocketHandler {
  readonly #clock: Clock
  readonly #events: BenchEvents
  readonly #clientId: string
  readonly #login: Login
  readonly #socket: BenchSocket
  readonly #splitter = new PacketSplitter()
  readonly #startedMs: number
  /** Free packet ids. Their total is the size of the in-flight window. */
  readonly #freePacketIds: number[]
  /** Send times, indexed by packet id. */
  readonly #sentMs: Float64Array
  #replies: number[] = []
  #isConnected = false
  #isEnding = false
  #isBackpressured = false
  #nowMs = 0

  constructor(
    shell: Pick<BenchShell, 'clock' | 'openSocket'>,
    address: SocketAddress,
    clientId: string,
    login: Login,
    window: number,
    events: BenchEvents,
  ) {
    this.#clock = shell.clock
    this.#events = events
    this.#clientId = clientId
    this.#login = login
    this.#startedMs = shell.clock.monotonic()
    this.#freePacketIds = Array.from({ length: window }, (_, at) => window - at)
    this.#sentMs = new Float64Array(window + 1)
    this.#socket = shell.openSocket(address, this)
  }

  get isConnected(): boolean {
    return this.#isConnected
  }

  /** The number of unacknowledged messages. */
  get pending(): number {
    return this.#sentMs.length - 1 - this.#freePacketIds.length
  }

  subscribe(filter: string, qos: number): void {
    this.#socket.write(subscribePacket(this.#login.version, filter, qos))
  }

  ping(): void {
    if (this.#isConnected) this.#socket.write(PINGREQ)
  }

  /** Sends up to `count` messages in one write, limited by the window. Returns the number sent. */
  publish({ bytes, packetIdAt, timeAt }: PublishTemplate, count: number): number {
    if (!this.#isConnected || this.#isBackpressured) return 0
    const sent = packetIdAt < 0 ? count : Math.min(count, this.#freePacketIds.length)
    if (sent === 0) return 0
    const nowMs = this.#clock.monotonic()
    const written = Buffer.allocUnsafe(sent * bytes.length)
    for (let at = 0; at < written.length; at += bytes.length) {
      bytes.copy(written, at)
      if (timeAt >= 0) written.writeDoubleBE(nowMs, at + timeAt)
      if (packetIdAt < 0) continue
      const packetId = this.#freePacketIds.pop() ?? 0
      written.writeUInt16BE(packetId, at + packetIdAt)
      this.#sentMs[packetId] = nowMs
    }
    this.#isBackpressured = !this.#socket.write(written)
    return sent
  }

  end(): void {
    this.#isEnding = true
    if (this.#isConnected) this.#socket.write(DISCONNECT)
    this.#socket.destroy()
  }

  // ---- socket events

  opened(): void {
    this.#socket.write(connectPacket(this.#clientId, this.#login))
  }

  drained(): void {
    this.#isBackpressured = false
  }

  closed(reason = 'the broker closed the connection'): void {
    if (this.#isEnding) return
    this.#isEnding = true
    this.#events.failed(reason, this.#isConnected)
    this.#isConnected = false
  }

  received(chunk: Buffer): void {
    this.#nowMs = this.#clock.monotonic()
    this.#splitter.push(chunk, this.#onPacket)
    if (this.#replies.length === 0) return
    this.#socket.write(Buffer.from(this.#replies))
    this.#replies = []
  }

  readonly #onPacket = (head: number, bytes: Buffer, begin: number, end: number): void => {
    const type = head >> 4
    if (type === TYPE.publish) this.#onPublish((head >> 1) & 3, bytes, begin)
    else if (type === TYPE.puback || type === TYPE.pubcomp) this.#finish(bytes, begin, end)
    else if (type === TYPE.pubrec) {
      // A PUBREC with an error ends the QoS 2 flow.
      if (reasonIn(bytes, begin + 2, end) >= REFUSED_FROM) this.#finish(bytes, begin, end)
      else this.#replies.push(...replyTo(TYPE.pubrel, bytes, begin))
    } else if (type === TYPE.pubrel) this.#replies.push(...replyTo(TYPE.pubcomp, bytes, begin))
    else if (type === TYPE.suback) this.#events.subscribed((bytes[end - 1] as number) < REFUSED_FROM)
    else if (type === TYPE.connack) this.#onConnack(bytes[begin + 1] as number)
  }

  #onConnack(code: number): void {
    if (code !== 0) {
      this.closed(`the broker refuses the connection (code ${code})`)
      this.#socket.destroy()
      return
    }
    this.#isConnected = true
    this.#events.connected(this.#nowMs - this.#startedMs)
  }

  #finish(bytes: Buffer, begin: number, end: number): void {
    const packetId = bytes.readUInt16BE(begin)
    this.#freePacketIds.push(packetId)
    this.#events.acknowledged(this.#nowMs - (this.#sentMs[packetId] ?? 0), reasonIn(bytes, begin + 2, end) < REFUSED_FROM)
  }

  #onPublish(qos: number, bytes: Buffer, begin: number): void {
    let at = begin + 2 + bytes.readUInt16BE(begin)
    if (qos > 0) {
      this.#replies.push(...replyTo(qos === 1 ? TYPE.puback : TYPE.pubrec, bytes, at))
      at += 2
    }
    this.#events.received(bytes, at + propertiesLength(this.#login.version, bytes, at), this.#nowMs)
  }
}

/** An acknowledgement's reason code, which may be omitted on success. */
const reasonIn = (bytes: Buffer, at: number, end: number): number => (at < end ? (bytes[at] as number) : 0)

/** Includes the length prefix. */
function propertiesLength(version: Version, bytes: Buffer, begin: number): number {
  if (version !== 5) return 0
  let [at, length, factor] = [begin, 0, 1]
  for (let byte = 0x80; byte >= 0x80; factor *= 128) {
    byte = bytes[at++] as number
    length += (byte & 0x7f) * factor
  }
  return at - begin + length
}
