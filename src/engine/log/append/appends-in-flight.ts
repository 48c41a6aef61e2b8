// SPDX-License-Identifier: Apache-2.0
// The batches that a log has proposed and that have no outcome yet. Not a Map: one that changes all the time holds what was deleted from it until the next
// full collection, so that every batch would grow old (D-837).
import type { Append } from './append.ts'

export class AppendsInFlight {
  readonly #appends: Append[] = []
  /** Where the next search begins: entries are applied in the order in which they were proposed. */
  #nextAt = 0

  /** In the order in which they were proposed. */
  get all(): readonly Append[] {
    return this.#appends
  }

  add(append: Append): void {
    this.#appends.push(append)
  }

  /** The one whose entry is this very buffer. */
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
