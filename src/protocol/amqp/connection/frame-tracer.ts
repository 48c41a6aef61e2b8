// SPDX-License-Identifier: Apache-2.0
// Summarizes the frames of one connection for packet traces. A method that has content is reported once, with the start of its body.
import { getUint16, getUint32 } from '#base/binary/bytes'
import { type Direction, fieldsText, type PacketSink, type PacketSummary, payloadStart, shownAsTheyAre } from '#broker'
import type { AmqpChannel } from '../channel/channel.ts'
import { AmqpError } from '../codec/amqp-error.ts'
import {
  FRAME_BODY,
  FRAME_CONTENT_HEADER,
  FRAME_HEADER_BYTES,
  FRAME_HEARTBEAT,
  FRAME_METHOD,
  FRAME_OVERHEAD_BYTES,
  PROPERTIES_OFFSET,
  PROTOCOL_HEADER,
} from '../codec/frame.ts'
import { decodeMethod, getLongLong, type Method } from '../codec/methods.ts'
import { swapSeparators, TOPIC_EXCHANGE } from '../topic/names.ts'

const FIELDS = shownAsTheyAre(`active autoDelete channel channelMax consumerCount consumerTag deliveryTag destination durable exchange
  exclusive frameMax global heartbeat mandatory mechanism messageCount multiple noAck passive prefetchCount queue reason redelivered
  replyCode replyText requeue routingKey source type virtualHost`)
/** Beyond this many interleaved messages, a method is reported without its body. */
const PENDING_MAX = 64

export class FrameTracer {
  readonly #channels: ReadonlyMap<number, AmqpChannel>
  /** Messages whose body has not begun, by direction and channel. */
  readonly #pending = new Map<string, PacketSummary>()
  /** The queue of each channel's unanswered basic.get. */
  readonly #polled = new Map<number, string>()

  constructor(channels: ReadonlyMap<number, AmqpChannel>) {
    this.#channels = channels
  }

  /** `bytes` are whole frames, or the protocol header. */
  onOutput(sink: PacketSink, bytes: Buffer): void {
    for (let at = 0; at < bytes.length && bytes !== PROTOCOL_HEADER; ) {
      const size = getUint32(bytes, at + 3)
      const start = at + FRAME_HEADER_BYTES
      this.onFrame(sink, 'out', bytes[at] as number, getUint16(bytes, at + 1), bytes.subarray(start, start + size))
      at += size + FRAME_OVERHEAD_BYTES
    }
  }

  onFrame(sink: PacketSink, direction: Direction, type: number, channel: number, payload: Buffer): void {
    const bytes = payload.length + FRAME_OVERHEAD_BYTES
    const key = `${direction} ${channel}`
    const pending = this.#pending.get(key)
    this.#pending.delete(key)
    if (type === FRAME_HEARTBEAT) sink(direction, { type: 'heartbeat', bytes })
    else if (type === FRAME_METHOD) {
      const summary = this.#summaryOf(channel, payload)
      if (summary.topic !== undefined && this.#pending.size < PENDING_MAX) this.#pending.set(key, summary)
      else sink(direction, { ...summary, bytes })
    } else if (pending !== undefined && type === FRAME_BODY) sink(direction, { ...pending, ...payloadStart(payload, pending.payloadBytes) })
    else if (pending !== undefined && type === FRAME_CONTENT_HEADER) {
      const payloadBytes = payload.length < PROPERTIES_OFFSET ? 0 : getLongLong(payload, 4)
      if (payloadBytes === 0) sink(direction, pending)
      else this.#pending.set(key, { ...pending, payloadBytes })
    }
  }

  #queueOf(channel: number, consumerTag: string): string | undefined {
    for (const { tag, queue } of this.#channels.get(channel)?.consumers ?? []) if (tag === consumerTag) return queue.name
    return undefined
  }

  #summaryOf(channel: number, payload: Buffer): PacketSummary {
    const method = decoded(payload)
    if (method === undefined) return { type: 'malformed method' }
    const { name } = method
    const polled = this.#polled.get(channel)
    if (name === 'basic.get' && this.#polled.size < PENDING_MAX) this.#polled.set(channel, method.queue)
    else if (name === 'basic.get-ok' || name === 'basic.get-empty' || name === 'channel.close') this.#polled.delete(channel)
    if (name !== 'basic.publish' && name !== 'basic.deliver' && name !== 'basic.get-ok' && name !== 'basic.return')
      return { type: name, detail: fieldsText({ channel: channel || undefined, ...method }, FIELDS) }
    const { routingKey, ...fields } = method
    const { exchange } = method
    const queue = name === 'basic.deliver' ? this.#queueOf(channel, method.consumerTag) : name === 'basic.get-ok' ? polled : undefined
    const aliases = [exchange, queue, exchange === TOPIC_EXCHANGE && swapSeparators(routingKey)].flatMap((alias) => alias || [])
    return { type: name, topic: routingKey, aliases, detail: fieldsText({ channel, queue, ...fields, consumerTag: undefined }, FIELDS) }
  }
}

function decoded(payload: Buffer): Method | undefined {
  try {
    return decodeMethod(payload)
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error
    return undefined
  }
}
