// SPDX-License-Identifier: Apache-2.0
// Tracks uncommitted batches with retained messages. A new subscription waits for all earlier ones; otherwise it would receive such a
// message live, without the RETAIN flag (MQTT 5 section 3.3.1.3).

interface Waiter {
  /** The last batch it waits for. */
  readonly upTo: number
  readonly resolve: () => void
}

export class RetainedWrites {
  #lastNumber = 0
  /** Numbers of the in-flight batches, ascending. */
  readonly #inFlight = new Set<number>()
  /** In the order of `upTo`. */
  #waiters: Waiter[] = []

  /** A batch has its first retained message. Returns the number to settle it by. */
  begin(): number {
    this.#inFlight.add(++this.#lastNumber)
    return this.#lastNumber
  }

  /** Call when the batch has any outcome. */
  settle(batch: number): void {
    this.#inFlight.delete(batch)
    if (this.#waiters.length === 0) return
    const [oldest = Number.POSITIVE_INFINITY] = this.#inFlight
    while (this.#waiters[0] !== undefined && this.#waiters[0].upTo < oldest) this.#waiters.shift()?.resolve()
  }

  /** Resolves when all batches now in flight are settled; undefined if there are none. Never rejects. */
  settled(): Promise<void> | undefined {
    if (this.#inFlight.size === 0) return undefined
    return new Promise((resolve) => this.#waiters.push({ upTo: this.#lastNumber, resolve }))
  }
}
