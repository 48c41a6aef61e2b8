// SPDX-License-Identifier: Apache-2.0
// Keeps the `count` highest of any number of items, in O(count) memory.

export class Highest<T> {
  readonly #count: number
  readonly #rankOf: (item: T) => number
  readonly #kept: T[] = []
  #threshold = 0

  constructor(count: number, rankOf: (item: T) => number) {
    this.#count = count
    this.#rankOf = rankOf
  }

  /** Ignores the rank 0. */
  add(item: T): void {
    if (this.#rankOf(item) > this.#threshold && this.#kept.push(item) > 2 * this.#count)
      this.#threshold = this.#rankOf(this.sorted().at(-1) ?? item)
  }

  /** Highest first. */
  sorted(): readonly T[] {
    this.#kept.sort((a, b) => this.#rankOf(b) - this.#rankOf(a)).splice(this.#count)
    return [...this.#kept]
  }
}
