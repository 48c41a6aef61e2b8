// SPDX-License-Identifier: Apache-2.0
// A set of texts in the order of their code units, for lists in pages: a page costs its own length, however many keys there are.

/** Keys in one chunk before it is split: adding a key moves at most so many. */
const CHUNK_MAX = 512

export class SortedKeys {
  /** Ascending, none empty but a single first one. */
  readonly #chunks: string[][] = [[]]

  add(key: string): void {
    const at = this.#chunkOf(key)
    const chunk = this.#chunks[at] as string[]
    const place = placeOf(chunk, key)
    if (chunk[place] === key) return
    chunk.splice(place, 0, key)
    if (chunk.length > CHUNK_MAX) this.#chunks.splice(at + 1, 0, chunk.splice(CHUNK_MAX / 2))
  }

  delete(key: string): void {
    const at = this.#chunkOf(key)
    const chunk = this.#chunks[at] as string[]
    const place = placeOf(chunk, key)
    if (chunk[place] !== key) return
    chunk.splice(place, 1)
    if (chunk.length === 0 && this.#chunks.length > 1) this.#chunks.splice(at, 1)
  }

  /** The keys behind `key`, ascending; all when it is undefined. The set must not change while they are gone through. */
  *after(key: string | undefined): Iterable<string> {
    let at = key === undefined ? 0 : this.#chunkOf(key)
    let place = 0
    if (key !== undefined) {
      const chunk = this.#chunks[at] as string[]
      place = placeOf(chunk, key)
      if (chunk[place] === key) place++
    }
    for (; at < this.#chunks.length; at++, place = 0) {
      const chunk = this.#chunks[at] as string[]
      for (; place < chunk.length; place++) yield chunk[place] as string
    }
  }

  /** The last chunk whose first key is not behind `key`. */
  #chunkOf(key: string): number {
    let [low, high] = [0, this.#chunks.length - 1]
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (((this.#chunks[middle] as string[])[0] as string) <= key) low = middle
      else high = middle - 1
    }
    return low
  }
}

/** Where `key` is, or belongs. */
function placeOf(chunk: readonly string[], key: string): number {
  let [low, high] = [0, chunk.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if ((chunk[middle] as string) < key) low = middle + 1
    else high = middle
  }
  return low
}
