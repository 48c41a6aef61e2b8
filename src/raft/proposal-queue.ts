// SPDX-License-Identifier: Apache-2.0
// A bounded FIFO queue for proposals that arrive while the core is at its limits.
import { Ring } from '#base/collection/ring'
import type { ProposalWaiter } from './pending-proposals.ts'

interface QueuedProposal {
  readonly data: Buffer
  readonly waiter: ProposalWaiter
}

export class ProposalQueue {
  readonly #bytesMax: number
  readonly #waiting = new Ring<QueuedProposal>()
  #bytes = 0
  #admitting = false

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  /** Returns false if the queue is full. */
  add(data: Buffer, waiter: ProposalWaiter): boolean {
    if (this.#bytes + data.length > this.#bytesMax) return false
    this.#waiting.push({ data, waiter })
    this.#bytes += data.length
    return true
  }

  /** Offers proposals in order until `take` returns false. That proposal stays at the head. */
  admit(take: (data: Buffer, waiter: ProposalWaiter) => boolean): void {
    // `take` may call this method again.
    if (this.#admitting) return
    this.#admitting = true
    for (let next = this.#waiting.at(0); next !== undefined && take(next.data, next.waiter); next = this.#waiting.at(0)) {
      this.#bytes -= next.data.length
      this.#waiting.shift()
    }
    this.#admitting = false
  }
}
