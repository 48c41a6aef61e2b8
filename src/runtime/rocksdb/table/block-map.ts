// SPDX-License-Identifier: Apache-2.0
// Maps keys to the data blocks of one table. It stays in memory, so it keeps a separator only for each group of blocks, and takes at most
// 0.25 % of a large table's size.
import { partitionPoint } from '#base/collection/binary-search'
import type { BlockExtent, TableIndex } from './table-format.ts'

/** A group has about 1/4096 of the table's bytes, or one block. */
const GROUPS = 4096

/** The blocks with the numbers [first, end). */
export interface BlockRange {
  readonly first: number
  readonly end: number
}

export class BlockMap {
  readonly filters: readonly BlockExtent[]
  readonly #offsets: Uint32Array
  readonly #splitsKeys: boolean
  /** The first block of each group, and then the number of blocks. */
  readonly #groups: Uint32Array
  /** The groups' separators, and where each begins. */
  readonly #keys: Buffer
  readonly #keyOffsets: Uint32Array

  constructor({ offsets, separators, splitsKeys, filters }: TableIndex) {
    this.filters = filters
    this.#offsets = offsets
    this.#splitsKeys = splitsKeys
    const groupBytes = (offsets.at(-1) as number) / GROUPS
    const groups = [0]
    const keys: Buffer[] = []
    const keyOffsets = [0]
    for (const [block, separator] of separators.entries()) {
      const bytesWithNext = (offsets[block + 2] ?? Number.POSITIVE_INFINITY) - (offsets[groups.at(-1) as number] as number)
      if (bytesWithNext <= groupBytes) continue
      groups.push(block + 1)
      keys.push(separator)
      keyOffsets.push((keyOffsets.at(-1) as number) + separator.length)
    }
    this.#groups = Uint32Array.from(groups)
    this.#keys = Buffer.concat(keys)
    this.#keyOffsets = Uint32Array.from(keyOffsets)
  }

  get all(): BlockRange {
    return { first: 0, end: this.#offsets.length - 1 }
  }

  /** Where a block begins; for the number of blocks, where the last one ends. */
  offsetOf(block: number): number {
    return this.#offsets[block] as number
  }

  /** The blocks that can hold keys from `low` through `high`. */
  blocksOf(low: Buffer, high: Buffer): BlockRange {
    const count = this.#groups.length - 1
    const first = partitionPoint(0, count, (group) => this.#compare(group, low) < 0)
    const last = partitionPoint(first, count, (group) => this.#compare(group, high) < (this.#splitsKeys ? 1 : 0))
    return { first: this.#groups[first] as number, end: this.#groups[Math.min(count, last + 1)] as number }
  }

  /** The first blocks of a range, or with a negative `bytes` the last: as few as have that size together, if there are enough. */
  truncated({ first, end }: BlockRange, bytes: number): BlockRange {
    if (bytes > 0) return { first, end: partitionPoint(first, end, (block) => this.offsetOf(block) < this.offsetOf(first) + bytes) }
    return { first: partitionPoint(first, end, (block) => this.offsetOf(block + 1) <= this.offsetOf(end) + bytes), end }
  }

  /** The separators around a block's group. The first group has none before it. */
  boundsOf(block: number): readonly [Buffer | undefined, Buffer] {
    const group = partitionPoint(1, this.#groups.length, (at) => (this.#groups[at] as number) <= block) - 1
    const separatorOf = (at: number): Buffer => this.#keys.subarray(this.#keyOffsets[at], this.#keyOffsets[at + 1])
    return [group === 0 ? undefined : separatorOf(group - 1), separatorOf(group)]
  }

  #compare(group: number, key: Buffer): number {
    return this.#keys.compare(key, 0, key.length, this.#keyOffsets[group], this.#keyOffsets[group + 1])
  }
}
