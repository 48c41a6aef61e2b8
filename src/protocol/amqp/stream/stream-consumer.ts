// SPDX-License-Identifier: Apache-2.0
// Reads a stream from an offset. It holds no leases: settling a delivery only returns credit, which the channel adds.
import { Backoff } from '#base/async/backoff'
import type { LoopShare } from '#base/async/loop-share'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import type { LogId, Position } from '#contract/client/engine-client'
import { lossBefore, PageReader } from '#contract/client/page-reader'
import type { ConsumerListener, QueueConsumer, QueueMessage } from '#contract/client/queue-client'
import { integerField } from '../codec/field-table.ts'
import { withHeader } from '../codec/properties.ts'
import type { AmqpContext } from '../context.ts'
import { propertiesStart } from '../message.ts'
import { OFFSET_FIELD } from './stream-arguments.ts'

const PAGE_BYTES = 128 * 1024
/** The records examined between two checks of the time budget and of backpressure. */
const STEP_RECORDS = 128
const RETRY = { initialMs: 250, maxMs: 2_000 }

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
  readonly #context: AmqpContext
  readonly #share: LoopShare
  readonly #subscription: StreamSubscription
  readonly #sleeper: Sleeper
  readonly #backoff = new Backoff(RETRY)
  /** The undelivered part of the last read, which was requested at `from`. */
  #page: { readonly reader: PageReader; readonly from: Position } | undefined
  #next: Position
  #credit = 0
  #isPaused = false
  #isRunning = false
  #isClosed = false

  constructor(context: AmqpContext, share: LoopShare, subscription: StreamSubscription) {
    this.#context = context
    this.#share = share
    this.#subscription = subscription
    this.#sleeper = new Sleeper(context.ports.clock)
    this.#next = subscription.from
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
    if (!this.#isRunning && this.#canDeliver) void this.#run()
  }

  get #canDeliver(): boolean {
    return this.#credit > 0 && !this.#isPaused && !this.#isClosed
  }

  #close(): void {
    this.#isClosed = true
    this.#page = undefined
    this.#sleeper.wake()
    this.#subscription.onClosed()
  }

  async #run(): Promise<void> {
    const { engine } = this.#context
    const { log } = this.#subscription
    this.#isRunning = true
    for (await this.#share.enter(); this.#canDeliver; await this.#share.enter()) {
      if (this.#page !== undefined) this.#deliver(this.#page.reader, this.#page.from)
      else if (this.#next < engine.extent(log).end) await this.#read()
      else {
        engine.partitions.expectGrowth(log)
        break
      }
    }
    this.#isRunning = false
  }

  async #read(): Promise<void> {
    const { log, topic } = this.#subscription
    const from = this.#next
    const request = { log, from, filters: [topic], bytesMax: PAGE_BYTES, reader: 'an AMQP stream consumer' }
    try {
      const result = await this.#context.engine.read(request)
      if (this.#isClosed) return
      const lost = (result.removed ?? 0) + (lossBefore(result, from)?.records ?? 0)
      if (lost > 0) this.#subscription.onLost(from, lost)
      this.#backoff.reset()
      this.#page = { reader: new PageReader(result.batches), from }
      this.#next = result.next
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (this.#isClosed) return
      this.#subscription.onReadFailure(from, error.message)
      await this.#sleeper.sleep(this.#backoff.next())
    }
  }

  #deliver(reader: PageReader, from: Position): void {
    const { sinceMs, accepts, listener } = this.#subscription
    const messages: QueueMessage[] = []
    for (let left = STEP_RECORDS; left > 0 && messages.length < this.#credit; left--) {
      if (!reader.next(from)) {
        this.#page = undefined
        break
      }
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
  }
}
