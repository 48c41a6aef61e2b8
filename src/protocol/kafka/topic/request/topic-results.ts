// SPDX-License-Identifier: Apache-2.0
// Remembers each topic's part of the last Metadata listing, so that an unchanged one is not encoded again (D-4540).
import { isSameNodes } from '../partition-placements.ts'

/** Bounds the memory per topic. Larger topics are also encoded in slices. */
const PARTITIONS_MAX = 256

interface PartitionResult {
  readonly error?: number | undefined
  readonly leader: number
  readonly leaderEpoch?: number | undefined
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
  readonly offline?: readonly number[] | undefined
}

/** The fields that can differ between two results for the same topic object. */
interface Described {
  readonly operations?: number | undefined
  readonly partitions: readonly PartitionResult[]
}

export class TopicResults<Result extends Described> {
  readonly #last = new WeakMap<object, Result>()

  /** Returns the topic's previous result if it equals `result`, frozen so that a `memoized` field keeps its bytes. */
  intern(topic: object, result: Result): Result {
    if (result.partitions.length > PARTITIONS_MAX) return result
    const last = this.#last.get(topic)
    if (last !== undefined && isSameResult(last, result)) return Object.freeze(last)
    this.#last.set(topic, result)
    return result
  }
}

const isSameResult = (a: Described, b: Described): boolean =>
  a.operations === b.operations &&
  a.partitions.length === b.partitions.length &&
  a.partitions.every((partition, at) => isSamePartition(partition, b.partitions[at] as PartitionResult))

const isSamePartition = (a: PartitionResult, b: PartitionResult): boolean =>
  a.error === b.error &&
  a.leader === b.leader &&
  a.leaderEpoch === b.leaderEpoch &&
  isSameNodes(a.replicas, b.replicas) &&
  isSameNodes(a.inSync, b.inSync) &&
  isSameNodes(a.offline ?? [], b.offline ?? [])
