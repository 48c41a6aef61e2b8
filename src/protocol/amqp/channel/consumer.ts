// SPDX-License-Identifier: Apache-2.0
// One basic.consume: turns its prefetch limit into credit for its source of messages, unless a limit of the channel rations the credit.

import type { ConsumerListener, QueueConsumer, QueueMessage, SharingConsumer } from '#contract/client/queue-client'
import { tableToJson } from '../codec/field-json.ts'
import type { Method } from '../codec/methods.ts'
import { consumerTimeoutOf } from '../topology/arguments.ts'
import type { Queue } from '../topology/model.ts'

/** Keeps a consumer within the memory that it is charged. */
const ARGUMENTS_LENGTH_MAX = 512

export interface CreditPool {
  offer(consumer: Consumer): void
  onDemand(consumer: Consumer): void
  onCreditUsed(consumer: Consumer): void
}

export interface ConsumerOwner {
  /** Defined while the channel has a prefetch limit. */
  readonly pool: CreditPool | undefined
  onMessages(consumer: Consumer, messages: readonly QueueMessage[]): void
  onQueueDeleted(consumer: Consumer): void
}

/** Only the source of a limitable consumer needs to share credit. */
export type Source = QueueConsumer & Partial<SharingConsumer>

export class Consumer implements ConsumerListener {
  readonly tag: string
  readonly tagBytes: Buffer
  readonly queue: Queue
  readonly noAck: boolean
  readonly isExclusive: boolean
  /** Whether the channel's prefetch limit covers the consumer. */
  readonly isLimitable: boolean
  /** Overrides the acknowledgement timeout of the queue. */
  readonly timeoutMs: number | undefined
  /** For display. Undefined if too long. */
  readonly argumentsJson: string | undefined
  readonly #owner: ConsumerOwner
  /** Undefined before the start, and after cancellation or the queue's deletion. */
  #source: Source | undefined
  #isQueueDeleted = false
  #prefetch = 0
  #unacked = 0
  #credit = 0
  #drain: Promise<void> | undefined

  constructor(owner: ConsumerOwner, queue: Queue, tag: string, { noAck, exclusive, arguments: table }: Method<'basic.consume'>) {
    this.#owner = owner
    this.queue = queue
    this.tag = tag
    this.tagBytes = Buffer.from(tag)
    this.noAck = noAck
    this.isExclusive = exclusive
    this.isLimitable = !noAck && queue.type !== 'stream'
    this.timeoutMs = consumerTimeoutOf(table)
    const json = JSON.stringify(tableToJson(table))
    this.argumentsJson = json.length <= ARGUMENTS_LENGTH_MAX ? json : undefined
  }

  /** 0 for no limit. */
  get prefetch(): number {
    return this.#prefetch
  }

  get unacked(): number {
    return this.#unacked
  }

  /** Granted and not yet used. */
  get credit(): number {
    return this.#credit
  }

  /** The further credit that the consumer can take now. */
  get capacity(): number {
    if (!this.canDrain || this.#credit === Number.POSITIVE_INFINITY) return 0
    return this.#prefetch === 0 ? Number.POSITIVE_INFINITY : this.#prefetch - this.#unacked - this.#credit
  }

  get isDraining(): boolean {
    return this.#drain !== undefined
  }

  get canDrain(): boolean {
    return this.#source !== undefined && this.#drain === undefined
  }

  /** Called after consume-ok, which must precede every delivery and the notice of a deleted queue. */
  start(source: Source, prefetch: number, isPaused: boolean): void {
    if (this.#isQueueDeleted) this.#owner.onQueueDeleted(this)
    else this.#source = source
    if (isPaused) this.setPaused(true)
    this.#prefetch = this.noAck ? 0 : prefetch
    this.refill()
  }

  setPaused(isPaused: boolean): void {
    this.#source?.setPaused(isPaused)
  }

  /** Takes as much credit as the limits allow. */
  refill(): void {
    const { pool } = this.#owner
    if (pool !== undefined && this.isLimitable) pool.offer(this)
    else if (this.capacity > 0) this.grant(this.capacity)
  }

  grant(credit: number): void {
    this.#credit += credit
    this.#source?.addCredit(credit)
  }

  watch(): void {
    this.#source?.watch?.()
  }

  decline(): void {
    this.#source?.decline?.()
  }

  /** Resolves when the credit has been used or given up. */
  async drain(): Promise<void> {
    if (this.#credit > 0)
      this.#drain ??= this.#source?.drain?.().then(() => {
        this.#drain = undefined
        this.#credit = 0
        this.refill()
      })
    await (this.#drain ?? this.refill())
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
    this.#owner.pool?.onCreditUsed(this)
    this.#owner.onMessages(this, messages)
  }

  onDemand(): void {
    const { pool } = this.#owner
    if (pool === undefined) this.decline()
    else pool.onDemand(this)
  }

  onQueueDeleted(): void {
    this.#isQueueDeleted = true
    if (this.#source === undefined) return
    this.#source = undefined
    this.#owner.onQueueDeleted(this)
  }

  onSettled(): void {
    this.#unacked--
    this.refill()
  }
}
