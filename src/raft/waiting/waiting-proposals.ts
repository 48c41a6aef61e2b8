// SPDX-License-Identifier: Apache-2.0
// Proposals that came while a group had as much unfinished as it may. They go in, in their order, as it gets done with others.
import { Ring } from '#base/collection/ring'
import type { ProposalWaiter } from './pending-proposals.ts'

interface WaitingProposal {
  readonly data: Buffer
  readonly waiter: ProposalWaiter
}

export class WaitingProposals {
  readonly #bytesMax: number
  readonly #waiting = new Ring<WaitingProposal>()
  #bytes = 0
  #admitting = false

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  /** False when too much waits already. */
  add(data: Buffer, waiter: ProposalWaiter): boolean {
    if (this.#bytes + data.length > this.#bytesMax) return false
    this.#waiting.push({ data, waiter })
    this.#bytes += data.length
    return true
  }

  /** Offers them one after the other, until `take` returns false for one: that one stays the first. */
  admit(take: (data: Buffer, waiter: ProposalWaiter) => boolean): void {
    // What is taken may call this again.
    if (this.#admitting) return
    this.#admitting = true
    for (let next = this.#waiting.at(0); next !== undefined && take(next.data, next.waiter); next = this.#waiting.at(0)) {
      this.#bytes -= next.data.length
      this.#waiting.shift()
    }
    this.#admitting = false
  }
}
