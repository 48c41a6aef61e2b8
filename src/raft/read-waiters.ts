// SPDX-License-Identifier: Apache-2.0
// Pending linearizable reads. On a leader they wait for the core's confirmation, and on a follower for the leader's read index to be
// applied.
import { must } from '#base/assert'
import type { PlatformError } from '#base/error'
import type { ReadNumber, ReadResult } from './core/leader/read-index.ts'
import type { LogIndex } from './core/message.ts'

interface Waiter {
  readonly resolve: () => void
  readonly reject: (error: PlatformError) => void
}

export class ReadWaiters {
  readonly #unconfirmed = new Map<ReadNumber, Waiter>()
  /** Follower reads. There are few, so the list is unordered. */
  #awaiting: { readonly index: LogIndex; readonly waiter: Waiter }[] = []

  get count(): number {
    return this.#unconfirmed.size + this.#awaiting.length
  }

  /** Resolves or rejects when the core has decided. */
  decided(read: ReadNumber): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#unconfirmed.set(read, { resolve, reject })
    })
  }

  settle(results: readonly ReadResult[], lost: () => PlatformError): void {
    for (const { read, kind } of results) {
      const waiter = must(this.#unconfirmed.get(read), 'every read has somebody who waits for it')
      this.#unconfirmed.delete(read)
      if (kind === 'servable') waiter.resolve()
      else waiter.reject(lost())
    }
  }

  /** Resolves the waiter once `index` is applied. */
  await(index: LogIndex, waiter: Waiter): void {
    this.#awaiting.push({ index, waiter })
  }

  applied(applied: LogIndex): void {
    if (this.#awaiting.length === 0) return
    const due = this.#awaiting.filter(({ index }) => index <= applied)
    if (due.length === 0) return
    this.#awaiting = this.#awaiting.filter(({ index }) => index > applied)
    for (const { waiter } of due) waiter.resolve()
  }

  failAll(error: PlatformError): void {
    const waiters = [...this.#unconfirmed.values(), ...this.#awaiting.map(({ waiter }) => waiter)]
    this.#unconfirmed.clear()
    this.#awaiting = []
    for (const waiter of waiters) waiter.reject(error)
  }
}
