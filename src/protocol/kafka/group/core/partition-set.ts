// SPDX-License-Identifier: Apache-2.0
// Sets of topic partitions. A key is the topic id followed by the partition index.

export type PartitionSet = ReadonlySet<string>

/** The form used in requests and in storage. */
export interface PartitionsOfTopic {
  readonly topicId: string
  readonly partitions: readonly number[]
}

export const NO_PARTITIONS: ReadonlySet<string> = new Set()
const TOPIC_ID_LENGTH = 32

export const partitionKey = (topicId: string, partition: number): string => topicId + partition

export const topicIdOf = (key: string): string => key.slice(0, TOPIC_ID_LENGTH)

export const partitionSetOf = (topics: readonly PartitionsOfTopic[]): PartitionSet =>
  new Set(topics.flatMap(({ topicId, partitions }) => partitions.map((partition) => partitionKey(topicId, partition))))

export function listPartitions(set: PartitionSet): readonly PartitionsOfTopic[] {
  const topics = new Map<string, number[]>()
  for (const key of set) {
    const topicId = topicIdOf(key)
    const partitions = topics.get(topicId) ?? []
    topics.set(topicId, partitions)
    partitions.push(Number(key.slice(TOPIC_ID_LENGTH)))
  }
  return [...topics].map(([topicId, partitions]) => ({ topicId, partitions: partitions.sort((one, other) => one - other) }))
}

export const without = (set: PartitionSet, other: PartitionSet): PartitionSet => new Set([...set].filter((key) => !other.has(key)))

export const isSameSet = (set: PartitionSet, other: PartitionSet): boolean => set.size === other.size && without(set, other).size === 0

/** How many members hold each partition. Only the members of a former classic group can hold one together. */
export class PartitionHolders {
  readonly #counts = new Map<string, number>()

  count(key: string): number {
    return this.#counts.get(key) ?? 0
  }

  /** The partitions of `set` that nobody holds. */
  freeOf(set: PartitionSet): readonly string[] {
    return [...set].filter((key) => !this.#counts.has(key))
  }

  add(keys: Iterable<string>): void {
    for (const key of keys) this.#counts.set(key, this.count(key) + 1)
  }

  remove(keys: Iterable<string>): void {
    for (const key of keys) {
      const count = this.count(key) - 1
      if (count > 0) this.#counts.set(key, count)
      else this.#counts.delete(key)
    }
  }
}
