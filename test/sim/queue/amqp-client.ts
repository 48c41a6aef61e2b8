// SPDX-License-Identifier: Apache-2.0
// A simulated AMQP connection with one channel.
import { must } from '#base/assert'
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import {
  BASIC_CLASS,
  FRAME_BODY,
  FRAME_BYTES_MIN,
  FRAME_CONTENT_HEADER,
  FRAME_END,
  FRAME_HEADER_BYTES,
  FRAME_HEARTBEAT,
  FRAME_METHOD,
  FRAME_OVERHEAD_BYTES,
  PROPERTIES_OFFSET,
  PROTOCOL_HEADER,
} from '../../../src/protocol/amqp/codec/frame.ts'
import { FrameDecoder } from '../../../src/protocol/amqp/codec/frame-decoder.ts'
import { decodeMethod, encodeMethod, type Method } from '../../../src/protocol/amqp/codec/methods.ts'
import type { Endpoint } from '../port/connection.ts'
import type { SimNetwork } from '../port/network.ts'
import type { World } from '../world/world.ts'
import { type Content, QueueViolation } from './queue-ledger.ts'

const HEARTBEAT_MS = 2_000
const SILENCE_MS_MAX = 6_000
/** The reply codes that a fault explains: connection-forced and internal-error. */
const FAULT_CODES = [320, 541]
const ACCESS_REFUSED = 403
const NORMAL_CLOSE = { replyCode: 200, replyText: '', classId: 0, methodId: 0 } as const

type DeliveryMethod = Method<'basic.deliver' | 'basic.get-ok'>

/** Rejects the calls of a connection that has ended. */
export class Disconnected extends Error {}

export class AmqpClient {
  onMessage: (method: DeliveryMethod, content: Content) => void = () => {}
  onConfirm: (method: Method<'basic.ack' | 'basic.nack'>) => void = () => {}
  readonly #world: World
  readonly #name: string
  readonly #toleratedCodes: readonly number[]
  #endpoint: Endpoint | undefined
  #ended: Disconnected | undefined
  #heardMs: number
  #login: SimNetwork['login']
  #isClosing = false
  #isTuned = false
  #replies: Method[] = []
  #incoming: { readonly method: DeliveryMethod; readonly frames: Buffer[] } | undefined
  #wake: () => void = () => {}

  /** The reply codes in `refusals` end the connection without failing the run. */
  constructor(world: World, name: string, refusals: readonly number[] = []) {
    this.#toleratedCodes = [...FAULT_CODES, ...refusals]
    this.#world = world
    this.#name = name
    this.#heardMs = world.nowMs
  }

  /** False once nothing more may be sent on the channel. */
  get isOpen(): boolean {
    return this.#ended === undefined && !this.#isClosing
  }

  async open(network: SimNetwork, port: number): Promise<void> {
    this.#login = network.login
    const decoder = new FrameDecoder({
      onFrame: (type, _channel, bytes, start, end) => this.#onFrame(type, Buffer.from(bytes.subarray(start, end))),
    })
    this.#note(() => `connects to ${port}`)
    network.connect(port, {
      refused: () => this.drop('reset', 'refused'),
      opened: (endpoint) => {
        this.#endpoint = endpoint
        endpoint.write(PROTOCOL_HEADER)
        this.#heartbeat()
        return { onData: (chunk) => decoder.push(chunk), onDrain: () => {}, onEnd: () => {}, onClose: () => this.drop('reset', 'closed') }
      },
    })
    await this.#reply()
    const { username = 'guest', password = 'guest' } = network.login ?? {}
    const response = Buffer.from(`\0${username}\0${password}`)
    await this.call({ name: 'connection.start-ok', clientProperties: EMPTY_TABLE, mechanism: 'PLAIN', response, locale: 'en_US' })
    this.send({ name: 'connection.tune-ok', channelMax: 1, frameMax: FRAME_BYTES_MIN, heartbeat: (2 * HEARTBEAT_MS) / 1000 })
    this.#isTuned = true
    await this.call({ name: 'connection.open', virtualHost: '/', capabilities: '', insist: false })
    await this.call({ name: 'channel.open', outOfBand: '' })
  }

  send(method: Method): void {
    this.#note(() => `> ${describe(method)}`)
    this.#write(frame(FRAME_METHOD, method.name.startsWith('connection.') ? 0 : 1, encodeMethod(method)))
  }

  call(method: Method): Promise<Method> {
    this.send(method)
    return this.#reply()
  }

  publish(exchange: string, routingKey: string, { properties, body }: Content): void {
    this.#note(() => `> publish ${body.toString('latin1', 0, 6)} to ${routingKey}`)
    const header = Buffer.alloc(PROPERTIES_OFFSET)
    header.writeUInt16BE(BASIC_CLASS)
    header.writeUInt32BE(body.length, PROPERTIES_OFFSET - 4)
    const method = encodeMethod({ name: 'basic.publish', ticket: 0, exchange, routingKey, mandatory: false, immediate: false })
    const frames = [frame(FRAME_METHOD, 1, method), frame(FRAME_CONTENT_HEADER, 1, Buffer.concat([header, properties]))]
    const step = FRAME_BYTES_MIN - FRAME_OVERHEAD_BYTES
    for (let at = 0; at < body.length; at += step) frames.push(frame(FRAME_BODY, 1, body.subarray(at, at + step)))
    this.#write(Buffer.concat(frames))
  }

  /** Messages that are still on their way are ignored, as the specification demands. */
  async closeChannel(): Promise<void> {
    this.#isClosing = true
    await this.call({ name: 'channel.close', ...NORMAL_CLOSE })
  }

  /** Waits for a condition that the server's frames change. One caller at a time. */
  async until(holds: () => boolean): Promise<void> {
    while (!holds()) {
      if (this.#ended !== undefined) throw this.#ended
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }

  /** After 'vanish', only the missing heartbeats tell the server. */
  drop(how: 'reset' | 'vanish', reason: string = how): void {
    if (this.#ended !== undefined) return
    this.#note(() => `ends: ${reason}`)
    this.#ended = new Disconnected(reason)
    if (how === 'reset') this.#endpoint?.destroy()
    else this.#endpoint?.vanish()
    this.#wake()
  }

  async #reply(): Promise<Method> {
    await this.until(() => this.#replies.length > 0)
    return this.#replies.shift() as Method
  }

  #write(bytes: Buffer): void {
    if (this.#ended === undefined) this.#endpoint?.write(bytes)
  }

  #heartbeat(): void {
    if (this.#world.nowMs - this.#heardMs > SILENCE_MS_MAX) this.drop('reset', 'missed heartbeats')
    if (this.#ended !== undefined) return
    if (this.#isTuned) this.#write(frame(FRAME_HEARTBEAT, 0, Buffer.alloc(0)))
    this.#world.schedule('client', undefined, HEARTBEAT_MS, () => this.#heartbeat())
  }

  #onFrame(type: number, payload: Buffer): void {
    if (this.#ended !== undefined) return
    this.#heardMs = this.#world.nowMs
    if (type === FRAME_METHOD) this.#onMethod(decodeMethod(payload))
    else if (type !== FRAME_HEARTBEAT) this.#onContent(payload)
    this.#wake()
  }

  #onMethod(method: Method): void {
    this.#note(() => `< ${describe(method)}`)
    if (method.name === 'basic.deliver' || method.name === 'basic.get-ok') this.#incoming = { method, frames: [] }
    else if (method.name === 'basic.ack' || method.name === 'basic.nack') this.onConfirm(method)
    else if (method.name !== 'connection.close' && method.name !== 'channel.close') this.#replies.push(method)
    else if (this.#toleratedCodes.includes(method.replyCode) || (method.replyCode === ACCESS_REFUSED && this.#login?.mayBeRefused))
      this.drop('reset', method.replyText)
    else throw new QueueViolation('protocol', `${this.#name} got ${describe(method)}`)
  }

  #onContent(payload: Buffer): void {
    const { method, frames } = must(this.#incoming, 'content follows its method')
    frames.push(payload)
    const header = frames[0] as Buffer
    const body = Buffer.concat(frames.slice(1))
    if (body.length < header.readUInt32BE(PROPERTIES_OFFSET - 4)) return
    this.#incoming = undefined
    this.#note(() => `< message ${body.toString('latin1', 0, 6)}`)
    if (!this.#isClosing) this.onMessage(method, { properties: header.subarray(PROPERTIES_OFFSET), body })
    if (method.name === 'basic.get-ok') this.#replies.push(method)
  }

  #note(text: () => string): void {
    const { trace, nowMs } = this.#world
    if (trace.recording) trace.line(`${nowMs.toFixed(3).padStart(12)} ${this.#name} ${text()}`)
  }
}

function frame(type: number, channel: number, payload: Buffer): Buffer {
  const bytes = Buffer.alloc(payload.length + FRAME_OVERHEAD_BYTES, FRAME_END)
  bytes[0] = type
  bytes.writeUInt16BE(channel, 1)
  bytes.writeUInt32BE(payload.length, 3)
  bytes.set(payload, FRAME_HEADER_BYTES)
  return bytes
}

const describe = ({ name, ...fields }: Method): string =>
  [name, ...Object.entries(fields).flatMap(([key, value]) => (value && typeof value !== 'object' ? `${key}=${value}` : []))].join(' ')
