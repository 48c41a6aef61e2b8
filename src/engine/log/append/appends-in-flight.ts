// SPDX-License-Identifier: Apache-2.0
// The proposed batches of a log that have no outcome yet. This is an array because a Map with constant turnover keeps deleted values
// alive until the next full GC, which would promote every batch to the old generation (D-837).
import type { Append } from './append.ts'

export class AppendsInFlight {
  readonly #appends: Append[] = []
  /** Where the next search begins: entries are applied in the order in which they were proposed. */
  #nextAt = 0

  /** In proposal order. */
  get all(): readonly Append[] {
    return this.#appends
  }

  add(append: Append): void {
    this.#appends.push(append)
  }

  /** Finds an append by the identity of its entry buffer. */
  find(data: Buffer): Append | undefined {
    const appends = this.#appends
    const at = appends[this.#nextAt]?.data === data ? this.#nextAt : appends.findIndex((append) => append.data === data)
    if (at < 0) return undefined
    this.#nextAt = at + 1
    return appends[at]
  }

  remove(append: Append): void {
    const at = this.#appends.indexOf(append)
    if (at === 0) this.#appends.shift()
    else if (at > 0) this.#appends.splice(at, 1)
    if (at >= 0 && at < this.#nextAt) this.#nextAt--
  }
}
