// SPDX-License-Identifier: Apache-2.0
// Samples a session's publish-to-acknowledgement latency. It tracks one message at a time, so the cost is one sample per round trip at
// any message rate.
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'

export interface LatencyObserver {
  /** `publishedMs` is Unix time. */
  observe(clientId: string, topic: string, qos: number, publishedMs: number): void
}

export interface OpenDelivery {
  readonly topic: string
  /** Unix time. */
  readonly publishedMs: number
}

/** One in this many QoS 0 messages is sampled. */
const QOS0_EVERY = 64
const NONE = 0

export class DeliverySample {
  readonly #observer: LatencyObserver
  readonly #clientId: string
  /** Backlog latency counts from the reconnect, so that time offline does not make a client look slow. */
  readonly #connectedMs: number
  #packetId = NONE
  #qos = 0
  #topic = ''
  #publishedMs = 0
  #qos0Count = 0

  constructor(observer: LatencyObserver, clientId: string, connectedMs: number) {
    this.#observer = observer
    this.#clientId = clientId
    this.#connectedMs = connectedMs
  }

  /** The sampled message, until the client acknowledges it. */
  get open(): OpenDelivery | undefined {
    return this.#packetId === NONE ? undefined : { topic: this.#topic, publishedMs: this.#publishedMs }
  }

  /** A message of QoS 1 or 2 was sent. */
  sent(packetId: number, qos: number, batch: RecordBatch, cursor: RecordCursor): void {
    if (this.#packetId !== NONE) return
    this.#packetId = packetId
    this.#qos = qos
    this.#topic = batch.topics[cursor.topic] as string
    this.#publishedMs = Math.max(batch.appendTimeMs, this.#connectedMs)
  }

  /** A message of QoS 0 was written. */
  sentQos0(batch: RecordBatch, cursor: RecordCursor): void {
    this.#qos0Count = (this.#qos0Count + 1) % QOS0_EVERY
    if (this.#qos0Count !== 0) return
    this.#observer.observe(this.#clientId, batch.topics[cursor.topic] as string, 0, Math.max(batch.appendTimeMs, this.#connectedMs))
  }

  acknowledged(packetId: number): void {
    if (packetId !== this.#packetId) return
    this.#packetId = NONE
    this.#observer.observe(this.#clientId, this.#topic, this.#qos, this.#publishedMs)
  }

  /** Abandons the sample if its message was dropped without an acknowledgement. */
  forget(packetId: number): void {
    if (packetId === this.#packetId) this.#packetId = NONE
  }
}
