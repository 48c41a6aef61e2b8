// SPDX-License-Identifier: Apache-2.0
// A channel's delivery tags, and the deliveries that the client has not settled. In a transaction, settlements wait for the commit.
import type { QueueId, Receipt } from '#contract/client/queue-client'
import { AmqpError } from '../codec/amqp-error.ts'
import type { Queue } from '../topology/model.ts'
import type { Consumer } from './consumer.ts'

/** Holds no message bytes. */
export interface Delivery extends Receipt {
  readonly tag: number
  readonly queue: Queue
  /** The queue's id at the time of the delivery. */
  readonly queueId: QueueId
  /** Undefined for basic.get. */
  readonly consumer: Consumer | undefined
  /** When `AckTimeout` first saw the delivery. */
  seenMs: number | undefined
}

export type Disposition = 'ack' | 'requeue' | 'discard'

export class Unacked {
  readonly #apply: (delivery: Delivery, disposition: Disposition) => void
  #lastTag = 0
  /** In the order of their tags. */
  #deliveries = new Map<number, Delivery>()
  #uncommitted: (readonly [Delivery, Disposition])[] = []

  constructor(apply: (delivery: Delivery, disposition: Disposition) => void) {
    this.#apply = apply
  }

  get size(): number {
    return this.#deliveries.size
  }

  get uncommitted(): number {
    return this.#uncommitted.length
  }

  /** Excludes those whose settlement awaits the commit. */
  get deliveries(): Iterable<Delivery> {
    return this.#deliveries.values()
  }

  /** No delivery is unacknowledged, or would be after a rollback. */
  get isSettled(): boolean {
    return this.#deliveries.size === 0 && this.#uncommitted.length === 0
  }

  nextTag(): number {
    return ++this.#lastTag
  }

  add(delivery: Delivery): void {
    this.#deliveries.set(delivery.tag, delivery)
  }

  /** With `isMultiple`, settles all deliveries up to the tag, or all if it is 0. */
  settle(tag: number, isMultiple: boolean, disposition: Disposition, awaitsCommit: boolean): void {
    const last = this.#deliveries.get(tag)
    if (last === undefined && !(isMultiple && tag === 0)) throw new AmqpError('PRECONDITION_FAILED', `unknown delivery tag ${tag}`)
    if (isMultiple) {
      for (const delivery of this.#deliveries.values()) {
        if (delivery === last) break
        this.#remove(delivery, disposition, awaitsCommit)
      }
    }
    if (last !== undefined) this.#remove(last, disposition, awaitsCommit)
  }

  commit(): void {
    for (const [delivery, disposition] of this.#uncommitted.splice(0)) this.#apply(delivery, disposition)
  }

  /** The deliveries are unacknowledged again, not requeued. */
  rollBack(): void {
    if (this.#uncommitted.length === 0) return
    const all = [...this.#uncommitted.splice(0).map(([delivery]) => delivery), ...this.#deliveries.values()]
    this.#deliveries = new Map(all.sort((a, b) => a.tag - b.tag).map((delivery) => [delivery.tag, delivery]))
  }

  clear(): void {
    this.#deliveries.clear()
    this.#uncommitted = []
  }

  #remove(delivery: Delivery, disposition: Disposition, awaitsCommit: boolean): void {
    this.#deliveries.delete(delivery.tag)
    if (awaitsCommit) this.#uncommitted.push([delivery, disposition])
    else this.#apply(delivery, disposition)
  }
}
