// SPDX-License-Identifier: Apache-2.0
// A Map that clears itself when a new key would exceed its capacity, for entries that are safe to forget. Unlike in an LRU cache, a hit
// costs only the built-in lookup.

export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number

  constructor(sizeMax: number) {
    super()
    this.#sizeMax = sizeMax
  }

  override set(key: Key, value: Value): this {
    if (this.size >= this.#sizeMax && !this.has(key)) this.clear()
    return super.set(key, value)
  }
}
