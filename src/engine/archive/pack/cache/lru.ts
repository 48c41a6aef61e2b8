// SPDX-License-Identifier: Apache-2.0
// An LRU map bounded by the total weight of its values.

export class Lru<Key, Value> {
  /** The least recently used first. */
  readonly #values = new Map<Key, Value>()
  readonly #weightMax: number
  readonly #weightOf: (value: Value) => number
  readonly #evicted: ((value: Value, key: Key) => void) | undefined
  #weight = 0

  /** `evicted` is called for each value that is not kept, unless `delete` has removed it. */
  constructor(weightMax: number, weightOf: (value: Value) => number, evicted?: (value: Value, key: Key) => void) {
    this.#weightMax = weightMax
    this.#weightOf = weightOf
    this.#evicted = evicted
  }

  get weight(): number {
    return this.#weight
  }

  /** Does not count as a use. */
  has(key: Key): boolean {
    return this.#values.has(key)
  }

  get(key: Key): Value | undefined {
    const value = this.#values.get(key)
    if (value === undefined) return undefined
    this.#values.delete(key)
    this.#values.set(key, value)
    return value
  }

  /** A value heavier than half the limit is evicted at once. */
  set(key: Key, value: Value): void {
    this.delete(key)
    if (this.#weightOf(value) > this.#weightMax / 2) {
      this.#evicted?.(value, key)
      return
    }
    this.#values.set(key, value)
    this.#weight += this.#weightOf(value)
    if (this.#weight > this.#weightMax) this.#evictDownTo(this.#weightMax)
  }

  delete(key: Key): void {
    const value = this.#values.get(key)
    if (value === undefined) return
    this.#values.delete(key)
    this.#weight -= this.#weightOf(value)
  }

  clear(): void {
    this.#evictDownTo(-1)
  }

  #evictDownTo(weight: number): void {
    for (const [key, value] of this.#values) {
      if (this.#weight <= weight) return
      this.delete(key)
      this.#evicted?.(value, key)
    }
  }
}
