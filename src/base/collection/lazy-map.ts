// SPDX-License-Identifier: Apache-2.0
// A Map and a Set that allocate on first insert. An empty built-in collection takes 200 bytes, which adds up across many mostly idle
// owners.

const NO_ENTRIES: ReadonlyMap<never, never> = new Map<never, never>()
const NO_VALUES: ReadonlySet<never> = new Set<never>()

export class LazyMap<Key, Value> {
  #map: Map<Key, Value> | undefined

  get size(): number {
    return this.#map === undefined ? 0 : this.#map.size
  }

  get(key: Key): Value | undefined {
    return this.#map?.get(key)
  }

  has(key: Key): boolean {
    return this.#map?.has(key) === true
  }

  set(key: Key, value: Value): void {
    this.#map ??= new Map()
    this.#map.set(key, value)
  }

  delete(key: Key): boolean {
    return this.#map?.delete(key) === true
  }

  clear(): void {
    this.#map = undefined
  }

  keys(): IterableIterator<Key> {
    return (this.#map ?? NO_ENTRIES).keys()
  }

  values(): IterableIterator<Value> {
    return (this.#map ?? NO_ENTRIES).values()
  }

  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return (this.#map ?? NO_ENTRIES)[Symbol.iterator]()
  }
}

export class LazySet<Value> {
  #set: Set<Value> | undefined

  get size(): number {
    return this.#set === undefined ? 0 : this.#set.size
  }

  add(value: Value): void {
    this.#set ??= new Set()
    this.#set.add(value)
  }

  delete(value: Value): boolean {
    return this.#set?.delete(value) === true
  }

  [Symbol.iterator](): IterableIterator<Value> {
    return (this.#set ?? NO_VALUES)[Symbol.iterator]()
  }
}
