// SPDX-License-Identifier: Apache-2.0
// Reads a stream from an offset. It holds no leases: settling a delivery only returns credit, which the channel adds.
import type { LoopShare } from '#base/async/loop-share'
import type { LogId, Position } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import type { ConsumerListener, QueueConsumer, QueueMessage } from '#contract/client/queue-client'
import { LogFollower } from '#messaging'
import { integerField } from '../codec/field-table.ts'
import { withHeader } from '../codec/properties.ts'
import type { AmqpContext } from '../context.ts'
import { propertiesStart } from '../message.ts'
import { OFFSET_FIELD } from './stream-arguments.ts'

const PAGE_BYTES = 128 * 1024
/** The records examined between two checks of the time budget and of backpressure. */
const STEP_RECORDS = 128

export interface StreamSubscription {
  readonly log: LogId
  readonly topic: string
  readonly from: Position
  /** Earlier messages are skipped, because the time index is coarse. */
  readonly sinceMs: number
  readonly accepts: (properties: Buffer) => boolean
  readonly listener: ConsumerListener
  /** A read has failed and will be repeated. */
  onReadFailure(offset: Position, reason: string): void
  /** Retention removed messages before the consumer got them. */
  onLost(offset: Position, count: number): void
  onClosed(): void
}

export class StreamConsumer implements QueueConsumer {
  readonly #subscription: StreamSubscription
  readonly #follower: LogFollower
  #credit = 0
  #isPaused = false
  /** Continues the page that is waiting for credit. */
  #resume: (() => void) | undefined

  constructor({ engine, ports }: AmqpContext, share: LoopShare, subscription: StreamSubscription) {
    const { log, topic } = subscription
    const request = { filters: [topic], bytesMax: PAGE_BYTES, reader: 'an AMQP stream consumer' }
    this.#subscription = subscription
    this.#follower = new LogFollower({ clock: ports.clock, store: engine, reads: undefined }, log, subscription.from, {
      hasCredit: () => this.#canDeliver,
      request: () => request,
      prepare: async () => share.enter(),
      take: async ({ batches, next }, from) => {
        const reader = new PageReader(batches)
        for (await share.enter(); !this.#follower.isStopped; await share.enter()) {
          if (this.#canDeliver && !this.#deliver(reader, from)) break
          await this.#untilCredit()
        }
        return next
      },
      lost: (count) => subscription.onLost(this.#follower.next, count),
      failed: ({ message }) => subscription.onReadFailure(this.#follower.next, message),
      idle: () => {
        if (this.#canDeliver) engine.partitions.expectGrowth(log)
      },
    })
  }

  addCredit(messages: number): void {
    this.#credit += messages
    this.wake()
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    this.wake()
  }

  async cancel(): Promise<number> {
    this.#close()
    return 0
  }

  onDeleted(): void {
    this.#close()
    this.#subscription.listener.onQueueDeleted()
  }

  /** Called when the stream may have grown. */
  wake(): void {
    if (!this.#canDeliver) return
    this.#resume?.()
    this.#follower.wake()
  }

  get #canDeliver(): boolean {
    return this.#credit > 0 && !this.#isPaused && !this.#follower.isStopped
  }

  #untilCredit(): Promise<void> {
    return new Promise((resolve) => {
      this.#resume = resolve
      if (this.#canDeliver || this.#follower.isStopped) resolve()
    })
  }

  #close(): void {
    this.#follower.stop()
    this.#resume?.()
    this.#subscription.onClosed()
  }

  /** Returns false at the end of the page. */
  #deliver(reader: PageReader, from: Position): boolean {
    const { sinceMs, accepts, listener } = this.#subscription
    const messages: QueueMessage[] = []
    let hasMore = true
    for (let left = STEP_RECORDS; left > 0 && messages.length < this.#credit; left--) {
      hasMore = reader.next(from)
      if (!hasMore) break
      const { bytes, appendTimeMs: storedMs } = reader.batch
      const { position, headersStart, headersEnd, payloadStart, end } = reader.record
      const stored = bytes.subarray(headersStart, headersEnd)
      const start = propertiesStart(stored)
      const properties = stored.subarray(start)
      if (storedMs < sinceMs || !accepts(properties)) continue
      const headers = Buffer.concat([stored.subarray(0, start), withHeader(properties, OFFSET_FIELD, integerField(position))])
      messages.push({ position, attempt: 1, failures: 0, storedMs, headers, payload: bytes.subarray(payloadStart, end) })
    }
    this.#credit -= messages.length
    if (messages.length > 0) listener.onMessages(messages)
    return hasMore
  }
}
