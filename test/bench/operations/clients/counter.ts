// SPDX-License-Identifier: Apache-2.0
// Counts arrivals, and lets one caller wait for them without polling.

export class Counter {
  #count = 0
  #wanted = 0
  #waiter: { resolve(): void; reject(error: Error): void } | undefined
  #failure: Error | undefined

  add(): void {
    if (++this.#count === this.#wanted) this.#waiter?.resolve()
  }

  fail(error: Error): void {
    this.#failure = error
    this.#waiter?.reject(error)
  }

  /** Resolves once `count` arrivals have followed those of earlier calls. */
  async take(count: number): Promise<void> {
    this.#wanted += count
    if (this.#failure !== undefined) throw this.#failure
    if (this.#count < this.#wanted) await new Promise<void>((resolve, reject) => (this.#waiter = { resolve, reject }))
  }
}
