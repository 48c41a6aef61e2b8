// SPDX-License-Identifier: Apache-2.0
// Assigns sequence numbers to a client session's writes, limiting those in flight to the window of cached replies.
import { SESSION_WINDOW } from '#contract/client/kv-client'

export class SequenceWindow {
  readonly id: number
  #last = 0
  /** Sequences in flight, ascending. */
  readonly #inFlight = new Set<number>()
  #queue: (() => void)[] = []

  constructor(id: number) {
    this.id = id
  }

  /** Resolves with the next sequence once it fits in the window. */
  async acquire(): Promise<number> {
    while (!this.#hasCapacity()) {
      await new Promise<void>((resolve) => {
        this.#queue.push(resolve)
      })
    }
    this.#last++
    this.#inFlight.add(this.#last)
    return this.#last
  }

  /** Releases a sequence whose outcome is no longer awaited. */
  release(sequence: number): void {
    this.#inFlight.delete(sequence)
    const queue = this.#queue
    this.#queue = []
    for (const resolve of queue) resolve()
  }

  #hasCapacity(): boolean {
    const [lowest] = this.#inFlight
    return lowest === undefined || this.#last + 1 < lowest + SESSION_WINDOW
  }
}
