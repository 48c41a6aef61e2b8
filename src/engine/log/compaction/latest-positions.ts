// SPDX-License-Identifier: Apache-2.0
// A fixed-size map from each key to its latest position, like the offset map of Kafka's log cleaner. Keys are identified by a 128-bit
// hash. Accidental collisions are negligible, and a producer that crafts one could equally overwrite the key itself.
import { seededHash } from '#base/binary/seeded-hash'
import type { Position } from '#contract/client/engine-client'
import type { MessageKey } from '#contract/client/partition-client'

/** A slot has four words of hash, and the distance of the position to the base plus one: 0 in a free slot. */
const SLOT_WORDS = 5
const LOAD_MAX = 0.75
const DISTANCE_MAX = 0xffff_fffe
/** 40 MiB. */
export const KEYS_MAX = LOAD_MAX * 2 ** 21

export class LatestPositions {
  readonly #base: Position
  readonly #seed: number
  readonly #slots: Uint32Array
  readonly #mask: number
  readonly #hash = new Uint32Array(4)
  #freeKeys: number

  /** Holds `keyCount` keys at positions from `base` on. `seed` prevents hash flooding by producers. */
  constructor(base: Position, keyCount: number, seed: number) {
    const slotCount = 2 ** Math.ceil(Math.log2(Math.max(1, keyCount) / LOAD_MAX))
    this.#base = base
    this.#seed = seed | 0
    this.#slots = new Uint32Array(slotCount * SLOT_WORDS)
    this.#mask = slotCount - 1
    this.#freeKeys = Math.max(1, keyCount)
  }

  /** Positions must ascend. Returns false when the map is full. */
  set(key: MessageKey, position: Position): boolean {
    const at = this.#slotOf(key)
    if (position - this.#base > DISTANCE_MAX) return false
    if (this.#slots[at + 4] === 0) {
      if (this.#freeKeys === 0) return false
      this.#freeKeys--
      this.#slots.set(this.#hash, at)
    }
    this.#slots[at + 4] = position - this.#base + 1
    return true
  }

  /** -1 for a key that was not set. */
  get(key: MessageKey): Position {
    const stored = this.#slots[this.#slotOf(key) + 4] as number
    return stored === 0 ? -1 : this.#base + stored - 1
  }

  /** Where the slot of the key begins, or the free one that it would get. Leaves its hash in `#hash`. */
  #slotOf(key: MessageKey): number {
    const slots = this.#slots
    const hash = this.#hash
    seededHash(key.bytes, key.start, key.end, this.#seed, hash)
    for (let slot = (hash[0] as number) & this.#mask; ; slot = (slot + 1) & this.#mask) {
      const at = slot * SLOT_WORDS
      if (slots[at + 4] === 0) return at
      if (slots[at] === hash[0] && slots[at + 1] === hash[1] && slots[at + 2] === hash[2] && slots[at + 3] === hash[3]) return at
    }
  }
}
