// SPDX-License-Identifier: Apache-2.0
// Consumer lag.
import type { Ends, PartitionEnds } from '../../fetch/partition-ends.ts'
import type { KafkaTopic, KafkaTopics } from '../../topic/topic.ts'
import type { LoadedGroup } from '../loaded-group.ts'

/** Computes lag for many groups, reading each topic's offsets once. Methods reject if a log read fails. */
export class LagCalculator {
  readonly #topics: KafkaTopics
  readonly #ends: Pick<PartitionEnds, 'of' | 'count'>
  readonly #known = new Map<KafkaTopic, Promise<readonly Ends[]>>()

  constructor(topics: KafkaTopics, ends: Pick<PartitionEnds, 'of' | 'count'>) {
    this.#topics = topics
    this.#ends = ends
  }

  /** By partition. */
  endsOf(topic: KafkaTopic): Promise<readonly Ends[]> {
    const ends =
      this.#known.get(topic) ?? Promise.all(Array.from({ length: topic.partitionCount }, (_, index) => this.#ends.of(topic, index)))
    this.#known.set(topic, ends)
    return ends
  }

  /** Messages removed by retention do not count as lag. */
  async lagOf(topic: KafkaTopic, index: number, offset: number): Promise<number> {
    const { first = 0, end = 0 } = (await this.endsOf(topic))[index] ?? {}
    const from = Math.max(first, offset)
    return from < end ? await this.#ends.count(topic, index, from, end) : 0
  }

  /** By the name of each topic for which the group has offsets. */
  async lagByTopic({ offsets }: LoadedGroup): Promise<ReadonlyMap<string, number>> {
    const lags = new Map<string, number>()
    for (const [id, partitions] of offsets.topics) {
      const topic = this.#topics.byId(id)
      if (topic === undefined) continue
      let lag = 0
      for (const [index, { offset }] of partitions) lag += await this.lagOf(topic, index, offset)
      lags.set(topic.name, lag)
    }
    return lags
  }
}
