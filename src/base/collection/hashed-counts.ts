// SPDX-License-Identifier: Apache-2.0
// A multiset of strings that stores only their 64-bit hashes, in 15 to 30 bytes each while it grows. Open addressing with linear probing
// in one typed array, which the garbage collector does not scan.
import { seededHash } from '../binary/seeded-hash.ts'

/** Two words of the hash, then the count, which is 0 in a free slot. */
const SLOT_WORDS = 3
const COUNT_AT = 2
const SLOTS_MIN = 4
const LOAD = { min: 0.2, max: 0.8 } as const

export class HashedCounts {
  readonly #seed: number
  /** The hash of the latest key. */
  readonly #hash = new Uint32Array(4)
  #words = new Uint32Array(SLOTS_MIN * SLOT_WORDS)
  #mask = SLOTS_MIN - 1
  #size = 0

  constructor(seed: number) {
    this.#seed = seed
  }

  /** Number of distinct keys. */
  get size(): number {
    return this.#size
  }

  has(key: string): boolean {
    return this.#size > 0 && this.#countAt(this.#slotOf(key)) > 0
  }

  /** Returns the key's previous count. */
  add(key: string): number {
    const slot = this.#slotOf(key)
    const count = this.#countAt(slot)
    this.#write(slot, this.#hash[0] as number, this.#hash[1] as number, count + 1)
    if (count === 0 && ++this.#size > LOAD.max * (this.#mask + 1)) this.#resize(2 * (this.#mask + 1))
    return count
  }

  /** Removes one occurrence, if any. Returns the key's previous count. */
  remove(key: string): number {
    const slot = this.#slotOf(key)
    const count = this.#countAt(slot)
    if (count > 1) this.#words[slot * SLOT_WORDS + COUNT_AT] = count - 1
    if (count !== 1) return count
    this.#free(slot)
    const slots = this.#mask + 1
    if (--this.#size < LOAD.min * slots && slots > SLOTS_MIN) this.#resize(slots / 2)
    return count
  }

  #slotOf(key: string): number {
    const bytes = Buffer.from(key)
    seededHash(bytes, 0, bytes.length, this.#seed, this.#hash)
    return this.#probe(this.#hash[0] as number, this.#hash[1] as number)
  }

  /** The slot that has this hash, or the free slot where it belongs. */
  #probe(low: number, high: number): number {
    const words = this.#words
    for (let slot = low & this.#mask; ; slot = (slot + 1) & this.#mask) {
      const at = slot * SLOT_WORDS
      if (words[at + COUNT_AT] === 0 || (words[at] === low && words[at + 1] === high)) return slot
    }
  }

  #countAt(slot: number): number {
    return this.#words[slot * SLOT_WORDS + COUNT_AT] as number
  }

  #write(slot: number, low: number, high: number, count: number): void {
    const at = slot * SLOT_WORDS
    this.#words[at] = low
    this.#words[at + 1] = high
    this.#words[at + COUNT_AT] = count
  }

  /** Backward-shift deletion: later entries whose probes pass the gap move into it, so no tombstones are needed. */
  #free(freed: number): void {
    const words = this.#words
    const mask = this.#mask
    let gap = freed
    for (let slot = (gap + 1) & mask; this.#countAt(slot) > 0; slot = (slot + 1) & mask) {
      const at = slot * SLOT_WORDS
      const probeLength = (slot - (words[at] as number)) & mask
      if (probeLength < ((slot - gap) & mask)) continue
      words.copyWithin(gap * SLOT_WORDS, at, at + SLOT_WORDS)
      gap = slot
    }
    words[gap * SLOT_WORDS + COUNT_AT] = 0
  }

  #resize(slots: number): void {
    const old = this.#words
    this.#words = new Uint32Array(slots * SLOT_WORDS)
    this.#mask = slots - 1
    for (let at = 0; at < old.length; at += SLOT_WORDS) {
      const low = old[at] as number
      const high = old[at + 1] as number
      const count = old[at + COUNT_AT] as number
      if (count > 0) this.#write(this.#probe(low, high), low, high, count)
    }
  }
}
