// SPDX-License-Identifier: Apache-2.0
// A cache for a job that visits the same keys in every round. Any fixed capacity below their number would evict each entry just before
// its next use, so the capacity follows the size of the previous round.

export class RoundCache<Key, Value> {
  readonly #spare: number
  /** An entry stays for at least this many insertions of other keys. The cache holds at most twice as many. */
  #capacity: number
  #setsInRound = 0
  #recent = new Map<Key, Value>()
  #older = new Map<Key, Value>()

  /** `spare`: the capacity for keys that are used outside the rounds. */
  constructor(spare: number) {
    this.#spare = spare
    this.#capacity = spare
  }

  startRound(): void {
    this.#capacity = this.#spare + this.#setsInRound
    this.#setsInRound = 0
  }

  get(key: Key): Value | undefined {
    return this.#recent.get(key) ?? this.#older.get(key)
  }

  /** Call on every use of a key, since only this keeps its entry. */
  set(key: Key, value: Value): void {
    this.#setsInRound++
    if (this.#recent.size >= this.#capacity && !this.#recent.has(key)) [this.#older, this.#recent] = [this.#recent, new Map()]
    this.#recent.set(key, value)
  }
}
