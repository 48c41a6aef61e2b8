// SPDX-License-Identifier: Apache-2.0
// One basic.consume: turns the prefetch limit into credit for its source of messages.
import type { ConsumerListener, QueueConsumer, QueueMessage } from '#contract/client/queue-client'
import type { Method } from '../codec/methods.ts'
import type { Queue } from '../topology/model.ts'
import { consumerTimeoutOf } from './ack-timeout.ts'

export interface ConsumerOwner {
  onMessages(consumer: Consumer, messages: readonly QueueMessage[]): void
  onQueueDeleted(consumer: Consumer): void
}

export class Consumer implements ConsumerListener {
  readonly tag: string
  readonly tagBytes: Buffer
  readonly queue: Queue
  readonly noAck: boolean
  readonly isExclusive: boolean
  /** Overrides the acknowledgement timeout of the queue. */
  readonly timeoutMs: number | undefined
  readonly #owner: ConsumerOwner
  /** Undefined before the start, and after cancellation or the queue's deletion. */
  #source: QueueConsumer | undefined
  #isQueueDeleted = false
  #prefetch = 0
  #unacked = 0
  /** Granted and not yet used. Credit cannot be withdrawn, so a lower prefetch limit takes effect once it is used up. */
  #credit = 0

  constructor(owner: ConsumerOwner, queue: Queue, tag: string, { noAck, exclusive, arguments: table }: Method<'basic.consume'>) {
    this.#owner = owner
    this.queue = queue
    this.tag = tag
    this.tagBytes = Buffer.from(tag)
    this.noAck = noAck
    this.isExclusive = exclusive
    this.timeoutMs = consumerTimeoutOf(table)
  }

  /** 0 for no limit. */
  get prefetch(): number {
    return this.#prefetch
  }

  get unacked(): number {
    return this.#unacked
  }

  /** Called after consume-ok, which must precede every delivery and the notice of a deleted queue. */
  start(source: QueueConsumer, prefetch: number, isPaused: boolean): void {
    if (this.#isQueueDeleted) this.#owner.onQueueDeleted(this)
    else this.#source = source
    if (isPaused) this.setPaused(true)
    this.setPrefetch(prefetch)
  }

  setPrefetch(prefetch: number): void {
    this.#prefetch = this.noAck ? 0 : prefetch
    this.#grantCredit()
  }

  setPaused(isPaused: boolean): void {
    this.#source?.setPaused(isPaused)
  }

  /** Messages may arrive until this resolves. */
  async cancel(): Promise<void> {
    const source = this.#source
    this.#source = undefined
    await source?.cancel()
  }

  onMessages(messages: readonly QueueMessage[]): void {
    this.#credit -= messages.length
    if (!this.noAck) this.#unacked += messages.length
    this.#owner.onMessages(this, messages)
  }

  onQueueDeleted(): void {
    this.#isQueueDeleted = true
    if (this.#source === undefined) return
    this.#source = undefined
    this.#owner.onQueueDeleted(this)
  }

  onSettled(): void {
    this.#unacked--
    this.#grantCredit()
  }

  #grantCredit(): void {
    const wanted = this.#prefetch === 0 ? Number.POSITIVE_INFINITY : this.#prefetch - this.#unacked
    if (wanted <= this.#credit) return
    this.#source?.addCredit(wanted - this.#credit)
    this.#credit = wanted
  }
}
