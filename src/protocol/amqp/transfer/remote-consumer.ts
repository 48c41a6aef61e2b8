// SPDX-License-Identifier: Apache-2.0
// A client connection that consumes one queue of another AMQP server, on one channel with manual acknowledgements.

import { BufferPool } from '#base/binary/buffer-pool'
import { getUint32 } from '#base/binary/bytes'
import type { Timer } from '#base/port/clock'
import type { OutgoingSocket, SocketHandler } from '#base/port/source-client'
import { withServerNameAdvice } from '#base/server-name'
import type { Obstacle, RemoteConsumer, RemoteListener, RemoteMessage, RemoteQueue } from '#contract/client/amqp-gateway'
import { AmqpError, REPLY_CODES } from '../codec/amqp-error.ts'
import { EMPTY_TABLE, type FieldValue, stringField } from '../codec/field-table.ts'
import { FRAME_BODY, FRAME_BYTES_MAX, FRAME_CONTENT_HEADER, FRAME_METHOD, PROTOCOL_HEADER } from '../codec/frame.ts'
import { FrameDecoder, type FrameHandler } from '../codec/frame-decoder.ts'
import { type FrameSink, FrameWriter } from '../codec/frame-writer.ts'
import { decodeMethod, METHODS, type Method } from '../codec/methods.ts'
import type { AmqpContext } from '../context.ts'
import { RemoteContent } from './remote-content.ts'

const CHANNEL = 1
/** Short, so that the server soon requeues the messages of a node that has vanished. */
const HEARTBEAT_SECONDS = 5
const TICK_MS = 1_000
const SILENCE_MS_MAX = 30_000
/**
 * How long to wait for the queue's other consumers to leave. One may be a broken connection of this connector, whose messages would
 * otherwise be overtaken. The server drops it after two missed heartbeats.
 */
const PREDECESSOR_MS_MAX = 3 * HEARTBEAT_SECONDS * 1000
const CLOSE_MS_MAX = 2_000
/** Reading pauses while the unacknowledged messages take this much memory. */
const UNACKED_BYTES_MAX = 64 * 1024 * 1024
/** RabbitMQ sends a content header in one frame, even if the headers that it has added make that frame too large. */
const INPUT_FRAME_BYTES_MAX = 16 * 1024 * 1024
const CONFIG_ERRORS: readonly number[] = [REPLY_CODES.ACCESS_REFUSED, REPLY_CODES.RESOURCE_LOCKED, REPLY_CODES.NOT_ALLOWED]
const NORMAL_CLOSE = { replyCode: 200, replyText: 'the connector was stopped', classId: 0, methodId: 0 } as const
const STOPPED: Obstacle = { kind: 'retry', reason: NORMAL_CLOSE.replyText }

const YES: FieldValue = { type: 'boolean', value: true }
const CAPABILITIES: ReadonlyMap<string, FieldValue> = new Map([
  ['authentication_failure_close', YES],
  ['consumer_cancel_notify', YES],
])

const sizeOf = ({ properties, body }: RemoteMessage): number => properties.length + body.length

export class RemoteConnection implements RemoteConsumer, SocketHandler, FrameHandler, FrameSink {
  readonly #context: Pick<AmqpContext, 'ports' | 'config' | 'meta'>
  readonly #remote: RemoteQueue
  readonly #listener: RemoteListener
  readonly #socket: OutgoingSocket
  readonly #decoder = new FrameDecoder(this)
  readonly #frames = new FrameWriter(new BufferPool(), this)
  readonly #startMs: number
  #state: 'connecting' | 'waiting' | 'consuming' | 'closing' | 'ended' = 'connecting'
  #timer: Timer
  #lastReceivedMs: number
  #content: RemoteContent | undefined
  #unackedBytes = 0
  #isAskingDepth = false
  /** Whether the previous answer showed no consumers. */
  #wasUnused = false

  constructor(context: Pick<AmqpContext, 'ports' | 'config' | 'meta'>, remote: RemoteQueue, listener: RemoteListener) {
    const { clock, sources } = context.ports
    this.#context = context
    this.#remote = remote
    this.#listener = listener
    this.#startMs = this.#lastReceivedMs = clock.monotonic()
    this.#socket = sources.socket(remote.address, this)
    this.#timer = clock.after(TICK_MS, () => this.#tick())
  }

  ack(message: RemoteMessage): void {
    if (this.#state !== 'consuming') return
    const wasPaused = this.#isPaused
    this.#frames.ack(CHANNEL, message.deliveryTag, false)
    this.#unackedBytes -= sizeOf(message)
    if (wasPaused && !this.#isPaused) this.#socket.resume()
  }

  close(): void {
    if (this.#state === 'connecting') this.#end(STOPPED)
    if (this.#state === 'closing' || this.#state === 'ended') return
    this.#state = 'closing'
    this.#frames.method(CHANNEL, { name: 'channel.close', ...NORMAL_CLOSE })
    this.#socket.resume()
    this.#timer.cancel()
    this.#timer = this.#context.ports.clock.after(CLOSE_MS_MAX, () => this.#end(STOPPED))
  }

  get #isPaused(): boolean {
    return this.#unackedBytes >= UNACKED_BYTES_MAX
  }

  // ---- the socket

  opened(): void {
    this.#socket.write(PROTOCOL_HEADER)
  }

  received(chunk: Buffer): void {
    if (this.#state === 'ended') return
    this.#lastReceivedMs = this.#context.ports.clock.monotonic()
    try {
      this.#decoder.push(chunk)
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error
      const isOtherService = this.#state === 'connecting'
      const problem = isOtherService ? 'does not speak AMQP 0-9-1 on this port; for TLS, use amqps://' : `sent a bad frame: ${error.text}`
      this.#end({ kind: isOtherService ? 'blocked' : 'retry', reason: `the remote server ${problem}` })
    }
  }

  drained(): void {}

  closed(reason = 'the remote server has closed the connection'): void {
    this.#end({ kind: /CERT|VERIFY|SIGNED/.test(reason) ? 'blocked' : 'retry', reason: withServerNameAdvice(reason) })
  }

  scheduleFlush(): void {
    queueMicrotask(() => this.#frames.flush())
  }

  write(bytes: Buffer): boolean {
    this.#socket.write(bytes)
    return false
  }

  // ---- frames

  onFrame(type: number, _channel: number, bytes: Buffer, start: number, end: number): void {
    if (this.#state === 'ended') return
    const payload = bytes.subarray(start, end)
    if (type === FRAME_METHOD) {
      if (getUint32(payload, 0) === METHODS['basic.deliver'].id) this.#content = new RemoteContent(payload)
      else this.#onMethod(decodeMethod(payload))
    } else if (type === FRAME_CONTENT_HEADER || type === FRAME_BODY) this.#onContent(type, payload)
  }

  #onContent(type: number, payload: Buffer): void {
    const content = this.#content
    if (content === undefined) throw new AmqpError('UNEXPECTED_FRAME', 'content without a delivery')
    const message = type === FRAME_BODY ? content.onBody(payload) : content.onHeader(payload, this.#context.config().amqp.messageBytesMax)
    if (message === undefined) return
    this.#content = undefined
    if (this.#state !== 'consuming') return
    this.#unackedBytes += sizeOf(message)
    if (this.#isPaused) this.#socket.pause()
    this.#listener.onMessage(message)
  }

  #onMethod(method: Method): void {
    switch (method.name) {
      case 'connection.start':
        this.#logIn(method.mechanisms.toString().split(' '))
        break
      case 'connection.tune':
        this.#tune(method.frameMax)
        break
      case 'connection.open-ok':
        this.#frames.method(CHANNEL, { name: 'channel.open', outOfBand: '' })
        break
      case 'channel.open-ok':
        this.#state = 'waiting'
        this.#frames.method(CHANNEL, { name: 'basic.qos', prefetchSize: 0, prefetchCount: this.#remote.prefetch, global: false })
        this.#askDepth()
        break
      case 'queue.declare-ok':
        this.#onDepth(method)
        break
      case 'basic.consume-ok':
        this.#listener.onConsuming()
        break
      case 'basic.cancel':
        this.#leave({ kind: 'retry', reason: `the remote queue '${this.#remote.queue}' was deleted or is unavailable` })
        break
      case 'channel.close':
        this.#leave(causeOf(method))
        break
      case 'channel.close-ok':
        this.#leave(STOPPED)
        break
      case 'connection.close':
        this.#frames.method(0, { name: 'connection.close-ok' })
        this.#end(causeOf(method))
        break
      default:
    }
  }

  #logIn(offered: readonly string[]): void {
    const { login, connectionName } = this.#remote
    const mechanism = login === undefined ? 'EXTERNAL' : 'PLAIN'
    if (!offered.includes(mechanism)) {
      const advice = login === undefined ? 'set a user name and a password' : 'set client_cert and client_key, and no user name'
      this.#end({ kind: 'blocked', reason: `the remote server does not offer the login mechanism ${mechanism}: ${advice}` })
      return
    }
    const clientProperties = new Map<string, FieldValue>([
      ['product', stringField('RobustMQ')],
      ['connection_name', stringField(connectionName)],
      ['capabilities', { type: 'table', value: CAPABILITIES }],
    ])
    const response = Buffer.from(login === undefined ? '' : `\0${login.username}\0${login.password}`)
    this.#frames.method(0, { name: 'connection.start-ok', clientProperties, mechanism, response, locale: 'en_US' })
  }

  #tune(offeredFrameMax: number): void {
    const frameMax = Math.min(offeredFrameMax || FRAME_BYTES_MAX, FRAME_BYTES_MAX)
    this.#decoder.frameBytesMax = INPUT_FRAME_BYTES_MAX
    this.#frames.method(0, { name: 'connection.tune-ok', channelMax: CHANNEL, frameMax, heartbeat: HEARTBEAT_SECONDS })
    this.#frames.method(0, { name: 'connection.open', virtualHost: this.#remote.vhost, capabilities: '', insist: false })
  }

  #askDepth(): void {
    if (this.#isAskingDepth) return
    this.#isAskingDepth = true
    const flags = { passive: true, durable: false, exclusive: false, autoDelete: false, nowait: false }
    this.#frames.method(CHANNEL, { name: 'queue.declare', ticket: 0, queue: this.#remote.queue, ...flags, arguments: EMPTY_TABLE })
  }

  #onDepth({ messageCount, consumerCount }: Method<'queue.declare-ok'>): void {
    this.#isAskingDepth = false
    this.#listener.onDepth(messageCount)
    if (this.#state !== 'waiting') return
    // A quorum queue that is still recovering can report no consumers before it has requeued their messages, so one answer is not enough.
    const isFree = consumerCount === 0 && this.#wasUnused
    this.#wasUnused = consumerCount === 0
    if (!isFree && this.#context.ports.clock.monotonic() - this.#startMs < PREDECESSOR_MS_MAX) return
    this.#state = 'consuming'
    const options = { consumerTag: '', noLocal: false, noAck: false, exclusive: false, nowait: false, arguments: EMPTY_TABLE }
    this.#frames.method(CHANNEL, { name: 'basic.consume', ticket: 0, queue: this.#remote.queue, ...options })
  }

  // ---- time and the end

  #tick(): void {
    const { clock } = this.#context.ports
    if (this.#isPaused) this.#lastReceivedMs = clock.monotonic()
    if (clock.monotonic() - this.#lastReceivedMs > SILENCE_MS_MAX) {
      this.#end({ kind: 'retry', reason: 'the remote server does not answer' })
      return
    }
    if (this.#state !== 'connecting') {
      this.#frames.heartbeat()
      this.#askDepth()
    }
    this.#timer = clock.after(TICK_MS, () => this.#tick())
  }

  #leave(cause: Obstacle): void {
    this.#frames.method(0, { name: 'connection.close', ...NORMAL_CLOSE })
    this.#end(cause)
  }

  #end(cause: Obstacle): void {
    if (this.#state === 'ended') return
    this.#state = 'ended'
    this.#timer.cancel()
    this.#frames.flush()
    this.#socket.destroy()
    this.#listener.onEnd(cause)
  }
}

const causeOf = ({ replyCode, replyText }: Method<'channel.close' | 'connection.close'>): Obstacle => ({
  kind: CONFIG_ERRORS.includes(replyCode) ? 'blocked' : 'retry',
  reason: `the remote server answers: ${replyText}`,
})
