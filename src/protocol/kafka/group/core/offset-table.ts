// SPDX-License-Identifier: Apache-2.0
// A group's committed offsets. Keyed by topic id, so a recreated topic starts without any.

export interface CommittedOffset {
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string
  /** Wall-clock time. */
  readonly committedAtMs: number
  /** The partition's log at the time of the commit, if that is known. */
  readonly log?: number | undefined
}

/** Stands for the leader epoch of an offset that was copied from another cluster, and that no consumer has committed here. */
export const COPIED_EPOCH = -2

/** The leader epoch that clients see. */
export const shownEpochOf = (committed: CommittedOffset | undefined): number =>
  committed === undefined || committed.leaderEpoch === COPIED_EPOCH ? -1 : committed.leaderEpoch

/** Neighbouring partitions are stored as one value, since consumers commit many at once. */
export interface OffsetBlock {
  readonly topicId: string
  /** Holds the partitions from `index * BLOCK_PARTITIONS` on. */
  readonly index: number
  /** None when the block is to be removed. */
  readonly offsets: readonly (CommittedOffset & { readonly partition: number })[]
  /** Set by a restore that may have lost records: the leader epoch of the old cluster. The offsets have yet to be clamped. */
  readonly restoredEpoch?: number
}

/** Kafka's offset.metadata.max.bytes. A block full of such offsets is half of the largest value that can be stored. */
export const OFFSET_METADATA_BYTES_MAX = 4096
const BLOCK_PARTITIONS = 32
const OFFSET_BYTES = 96

export class OffsetTable {
  /** Estimated memory use. */
  bytes = 0
  readonly #topics = new Map<string, Map<number, CommittedOffset>>()
  /** Indexes of the blocks that have changed since `takeChanges`, by topic. */
  readonly #changed = new Map<string, Set<number>>()

  constructor(blocks: readonly OffsetBlock[] = []) {
    for (const block of blocks) this.setAll(block)
    this.#changed.clear()
  }

  get topics(): ReadonlyMap<string, ReadonlyMap<number, CommittedOffset>> {
    return this.#topics
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0
  }

  get(topicId: string, partition: number): CommittedOffset | undefined {
    return this.#topics.get(topicId)?.get(partition)
  }

  /** By how much `bytes` would change. */
  growthBy(topicId: string, partition: number, offset: CommittedOffset): number {
    return bytesOf(offset) - bytesOf(this.get(topicId, partition))
  }

  set(topicId: string, partition: number, offset: CommittedOffset): void {
    this.bytes += this.growthBy(topicId, partition, offset)
    this.#topics.set(topicId, (this.#topics.get(topicId) ?? new Map<number, CommittedOffset>()).set(partition, offset))
    this.#change(topicId, partition)
  }

  setAll({ topicId, offsets }: OffsetBlock): void {
    for (const { partition, ...offset } of offsets) this.set(topicId, partition, offset)
  }

  delete(topicId: string, partition: number): void {
    const partitions = this.#topics.get(topicId)
    if (partitions?.has(partition) !== true) return
    this.bytes -= bytesOf(partitions.get(partition))
    partitions.delete(partition)
    if (partitions.size === 0) this.#topics.delete(topicId)
    this.#change(topicId, partition)
  }

  /** Deletes the offsets of a topic that were committed before a time; all by default. */
  deleteOfTopic(topicId: string, beforeMs = Number.POSITIVE_INFINITY): void {
    for (const [partition, { committedAtMs }] of this.#topics.get(topicId) ?? [])
      if (committedAtMs < beforeMs) this.delete(topicId, partition)
  }

  /** The blocks that have changed since the last call. */
  takeChanges(): readonly OffsetBlock[] {
    const blocks = [...this.#changed].flatMap(([topicId, indexes]) => [...indexes].map((index) => this.#block(topicId, index)))
    this.#changed.clear()
    return blocks
  }

  #block(topicId: string, index: number): OffsetBlock {
    const offsets: OffsetBlock['offsets'][number][] = []
    for (let partition = index * BLOCK_PARTITIONS; partition < (index + 1) * BLOCK_PARTITIONS; partition++) {
      const offset = this.get(topicId, partition)
      if (offset !== undefined) offsets.push({ partition, ...offset })
    }
    return { topicId, index, offsets }
  }

  #change(topicId: string, partition: number): void {
    this.#changed.set(topicId, (this.#changed.get(topicId) ?? new Set<number>()).add(Math.floor(partition / BLOCK_PARTITIONS)))
  }
}

const bytesOf = (offset: CommittedOffset | undefined): number => (offset === undefined ? 0 : OFFSET_BYTES + offset.metadata.length)
