// SPDX-License-Identifier: Apache-2.0
// The prefetch limit of a whole channel (basic.qos with `global`). Its consumers' queues have different leaders, so the limit is handed
// to them as credit, and their credit and unacknowledged messages together never exceed it. Free credit goes first to the consumers
// whose queues have asked for it, in turn, and then back to those that used it last. If none is free, it is drained from others (D-1910).
import type { Consumer } from './consumer.ts'

export class ChannelPrefetch {
  readonly #channel: { readonly limitedUnacked: number }
  /** 0 while consumers still hold credit from before the limit. */
  #limit = 0
  /** The consumers that hold unused credit, by the time at which they got it, and its total. */
  readonly #holders = new Map<Consumer, number>()
  #credit = 0
  /** Consumers that need credit because their queues have messages, in request order. */
  readonly #waiting = new Set<Consumer>()
  /** Waiting consumers whose credit request has not been declined. */
  readonly #unanswered = new Set<Consumer>()
  /** Consumers that have started, settled a delivery or been drained since credit was last distributed. */
  readonly #recent = new Set<Consumer>()
  #drains = 0
  #isDue = false

  constructor(channel: { readonly limitedUnacked: number }) {
    this.#channel = channel
  }

  get limit(): number {
    return this.#limit
  }

  /** Resolves when no delivery can exceed the new limit. */
  async setLimit(limit: number, consumers: Iterable<Consumer>): Promise<void> {
    const isNew = this.#limit === 0
    if (!isNew) this.#limit = limit
    if (isNew || this.#free < 0) {
      const holders = isNew ? [...consumers].filter(({ isLimitable }) => isLimitable) : [...this.#holders.keys()]
      await Promise.all(holders.map((consumer) => consumer.drain()))
    }
    this.#limit = limit
    this.#schedule()
  }

  /** The consumer can take more messages. */
  offer(consumer: Consumer): void {
    this.onCreditUsed(consumer)
    this.#recent.add(consumer)
    this.#schedule()
  }

  onDemand(consumer: Consumer): void {
    // The demand may have crossed a grant.
    if (consumer.credit > 0 && !consumer.isDraining) consumer.watch()
    else {
      this.#waiting.add(consumer)
      this.#unanswered.add(consumer)
      this.#schedule()
    }
  }

  onCreditUsed(consumer: Consumer): void {
    if (this.#holders.has(consumer)) this.#record(consumer, consumer.credit)
  }

  /** Messages that still arrive for the consumer are not delivered, so its credit is free at once. */
  remove(consumer: Consumer): void {
    this.#record(consumer, 0)
    for (const set of [this.#waiting, this.#unanswered, this.#recent]) set.delete(consumer)
    this.#schedule()
  }

  /** Lifts the limit. The caller then refills the consumers. */
  close(): void {
    this.#limit = 0
  }

  get #free(): number {
    return this.#limit - this.#channel.limitedUnacked - this.#credit
  }

  #record(consumer: Consumer, credit: number): void {
    this.#credit += credit - (this.#holders.get(consumer) ?? 0)
    if (credit === 0) this.#holders.delete(consumer)
    else this.#holders.set(consumer, credit)
  }

  /** Waits for the rest of the chunk, but not for the end of the turn, so that credit shares a request with the acknowledgements. */
  #schedule(): void {
    if (this.#isDue) return
    this.#isDue = true
    queueMicrotask(this.#distribute)
  }

  readonly #distribute = (): void => {
    this.#isDue = false
    if (this.#limit === 0) return
    for (const consumer of this.#recent) if (this.#waiting.has(consumer)) this.#recent.delete(consumer)
    for (const consumer of this.#waiting) {
      if (this.#free <= 0) break
      if (!consumer.isDraining) this.#serve(consumer)
    }
    for (const consumer of this.#recent) this.#serve(consumer)
    this.#reclaim()
    if (this.#drains > 0) return
    for (const consumer of this.#unanswered) consumer.decline()
    this.#unanswered.clear()
  }

  /** Grants an equal share of the free credit. A consumer at its own limit, or draining, is offered again when that ends. */
  #serve(consumer: Consumer): void {
    const share = Math.ceil(this.#free / (this.#waiting.size + this.#recent.size))
    const credit = Math.min(share, consumer.capacity)
    this.#waiting.delete(consumer)
    this.#recent.delete(consumer)
    if (credit > 0) {
      consumer.grant(credit)
      this.#record(consumer, consumer.credit)
    }
    if (consumer.capacity > 0) consumer.watch()
    if (this.#unanswered.delete(consumer)) consumer.decline()
  }

  /** Drains one holder of credit for each waiting consumer. */
  #reclaim(): void {
    for (const holder of this.#holders.keys()) {
      if (this.#drains >= this.#waiting.size) return
      if (!holder.canDrain) continue
      this.#drains++
      void holder.drain().then(() => {
        this.#drains--
        this.#schedule()
      })
    }
  }
}
