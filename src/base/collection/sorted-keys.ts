// SPDX-License-Identifier: Apache-2.0
// A set of strings sorted by code unit. Reading a page costs time proportional to the page, not to the set.
import { partitionPoint } from './binary-search.ts'

/** Chunks split above this size, which bounds the cost of an insert. */
const CHUNK_MAX = 512

export class SortedKeys {
  /** Ascending. A chunk is empty only if the set is. */
  readonly #chunks: string[][] = [[]]

  /** Returns whether the key is new. */
  add(key: string): boolean {
    const at = this.#chunkOf(key)
    const chunk = this.#chunks[at] as string[]
    const index = lowerBound(chunk, key)
    if (chunk[index] === key) return false
    chunk.splice(index, 0, key)
    if (chunk.length > CHUNK_MAX) this.#chunks.splice(at + 1, 0, chunk.splice(CHUNK_MAX / 2))
    return true
  }

  /** Returns whether the set had the key. */
  delete(key: string): boolean {
    const at = this.#chunkOf(key)
    const chunk = this.#chunks[at] as string[]
    const index = lowerBound(chunk, key)
    if (chunk[index] !== key) return false
    chunk.splice(index, 1)
    if (chunk.length === 0 && this.#chunks.length > 1) this.#chunks.splice(at, 1)
    return true
  }

  /** The keys greater than `key`, or all if undefined. The set must not change during iteration. */
  *after(key: string | undefined): Iterable<string> {
    let at = key === undefined ? 0 : this.#chunkOf(key)
    let index = 0
    if (key !== undefined) {
      const chunk = this.#chunks[at] as string[]
      index = lowerBound(chunk, key)
      if (chunk[index] === key) index++
    }
    for (; at < this.#chunks.length; at++, index = 0) {
      const chunk = this.#chunks[at] as string[]
      for (; index < chunk.length; index++) yield chunk[index] as string
    }
  }

  /** The last chunk whose first key is at most `key`. */
  #chunkOf(key: string): number {
    return partitionPoint(1, this.#chunks.length, (at) => ((this.#chunks[at] as string[])[0] as string) <= key) - 1
  }
}

/** The index or insertion point of `key`. */
function lowerBound(chunk: readonly string[], key: string): number {
  return partitionPoint(0, chunk.length, (at) => (chunk[at] as string) < key)
}
