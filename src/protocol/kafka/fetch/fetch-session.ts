// SPDX-License-Identifier: Apache-2.0
// One fetch session: the partitions that a consumer fetches, and the offsets last reported for each.
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { type FETCH, NO_REPLICA } from './fetch-api.ts'

type Request = RequestOf<typeof FETCH>
type TopicResult = ResponseOf<typeof FETCH>['topics'][number]
type PartitionResult = TopicResult['partitions'][number]

interface CachedPartition {
  wanted: Request['topics'][number]['partitions'][number]
  /** Undefined for a new partition and after an error, so that the next response includes the partition. */
  reported: Pick<PartitionResult, 'highWatermark' | 'lastStableOffset' | 'firstOffset'> | undefined
}

interface CachedTopic {
  readonly name: string
  readonly id: string
  readonly partitions: Map<number, CachedPartition>
}

/** Estimated heap use. */
const BYTES = { session: 512, topic: 384, partition: 200 } as const

export class FetchSession {
  readonly usesTopicIds: boolean
  readonly #topics = new Map<string | undefined, CachedTopic>()

  constructor(usesTopicIds: boolean) {
    this.usesTopicIds = usesTopicIds
  }

  get isEmpty(): boolean {
    return this.#topics.size === 0
  }

  estimateBytes(): number {
    let bytes = BYTES.session
    for (const { name, partitions } of this.#topics.values()) bytes += BYTES.topic + 2 * name.length + BYTES.partition * partitions.size
    return bytes
  }

  /** The topics of the equivalent full fetch. */
  topics(): Request['topics'] {
    return Array.from(this.#topics.values(), ({ name, id, partitions }) => ({
      name,
      id,
      partitions: Array.from(partitions.values(), ({ wanted }) => wanted),
    }))
  }

  /** Adds partitions, or replaces their fetch offsets and limits. */
  update(topics: Request['topics']): void {
    for (const named of topics) {
      if (named.partitions.length === 0) continue
      const topic: CachedTopic = this.#topics.get(this.#keyOf(named)) ?? { name: named.name, id: named.id, partitions: new Map() }
      this.#topics.set(this.#keyOf(named), topic)
      for (const wanted of named.partitions) {
        const cached = topic.partitions.get(wanted.index)
        if (cached === undefined) topic.partitions.set(wanted.index, { wanted, reported: undefined })
        else cached.wanted = wanted
      }
    }
  }

  forget(topics: Request['forgotten']): void {
    for (const named of topics) {
      const partitions = this.#topics.get(this.#keyOf(named))?.partitions
      for (const index of named.partitions) partitions?.delete(index)
      if (partitions?.size === 0) this.#topics.delete(this.#keyOf(named))
    }
  }

  /** Records the results of a full fetch, and returns those with records, an error, a redirection or changed offsets. */
  report(results: readonly TopicResult[]): readonly TopicResult[] {
    return results.flatMap((topic) => {
      const cached = this.#topics.get(this.#keyOf(topic))?.partitions
      const partitions = topic.partitions.filter((result) => recordChange(cached?.get(result.index), result))
      return partitions.length === 0 ? [] : { ...topic, partitions }
    })
  }

  #keyOf({ name, id }: Pick<TopicResult, 'name' | 'id'>): string | undefined {
    return this.usesTopicIds ? id : name
  }
}

/** Returns whether the consumer needs this result. */
function recordChange(cached: CachedPartition | undefined, result: PartitionResult): boolean {
  if (cached === undefined) return false
  const { error, records, highWatermark, lastStableOffset, firstOffset, preferredReplica = NO_REPLICA } = result
  const { reported } = cached
  const isUnchanged =
    error === KAFKA_ERROR.none &&
    reported !== undefined &&
    reported.highWatermark === highWatermark &&
    reported.lastStableOffset === lastStableOffset &&
    reported.firstOffset === firstOffset
  if (isUnchanged) return preferredReplica !== NO_REPLICA || (records !== null && records.length > 0)
  cached.reported = error === KAFKA_ERROR.none ? { highWatermark, lastStableOffset, firstOffset } : undefined
  return true
}
