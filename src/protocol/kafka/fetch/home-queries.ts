// SPDX-License-Identifier: Apache-2.0
// Asks the home of a memory partition for its offsets, which group coordinators and operators need on any node.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { Position } from '#contract/client/engine-client'
import type { Brokers } from '../cluster/brokers.ts'
import type { KafkaContext } from '../context.ts'
import type { KafkaTopic } from '../topic/topic.ts'
import type { Topics } from '../topic/topics.ts'
import type { Ends, TopicPartition } from './partition-ends.ts'
import type { TimeSearch } from './time-search.ts'

/** By partition. */
type HostedEnds = Readonly<Record<number, Ends>>

type Queries = {
  ends(topicId: string): Promise<HostedEnds>
  firstSince(topicId: string, index: number, timeMs: number): Promise<Position | undefined>
}

/** Methods reject with a retriable code if the home does not answer. */
export class HomeQueries {
  readonly #topics: Topics
  readonly #brokers: Pick<Brokers, 'live'>
  readonly #nodes: ClusterQueryClient<Queries>
  /** The calls in flight by home and topic, which all its partitions there share. */
  readonly #calls = new Map<string, Promise<HostedEnds | undefined>>()

  constructor({ nodes, partitions }: KafkaContext, topics: Topics, brokers: Pick<Brokers, 'live'>, search: TimeSearch) {
    this.#topics = topics
    this.#brokers = brokers
    const endsIn = (topic: KafkaTopic): HostedEnds => {
      const logs = Array.from({ length: topic.partitionCount }, (_, index) => topics.logOf(topic, index))
      return Object.fromEntries(logs.flatMap((log, index) => (log === undefined ? [] : [[index, partitions.offsetsOf(log)]])))
    }
    this.#nodes = nodes.share<Queries>('kafkaHomes', {
      ends: async (topicId) => {
        const topic = topics.byId(topicId)
        return topic === undefined ? {} : endsIn(topic)
      },
      firstSince: async (topicId, index, timeMs) => {
        const topic = topics.byId(topicId)
        const log = topic && topics.logOf(topic, index)
        return topic === undefined || log === undefined ? undefined : (await search.firstSince({ topic, index }, log, timeMs))?.offset
      },
    })
  }

  /** See `PartitionHomes.upToDate`. */
  upToDate(): Promise<void> {
    return this.#topics.homes.upToDate()
  }

  async endsOf({ topic, index }: TopicPartition): Promise<Ends> {
    const home = this.#topics.homes.homeOf(topic, index)
    if (home === undefined) return this.#emptyEnds(topic, index)
    const key = `${home}/${topic.id}`
    const call = this.#calls.get(key) ?? this.#nodes.at(home, 'ends', [topic.id]).finally(() => this.#calls.delete(key))
    this.#calls.set(key, call)
    const hosted = await call
    if (hosted === undefined) throw new PlatformError(ERROR_CODES.notReady, `node ${home} does not serve its partitions of '${topic.name}'`)
    // A home that has restarted has lost the partition.
    return hosted[index] ?? this.#emptyEnds(topic, index)
  }

  /** The offsets that a partition will have after the loss of its home, if that is down. */
  endsIfUnavailable({ topic, index }: TopicPartition): Ends | undefined {
    const home = this.#topics.homes.homeOf(topic, index)
    return home === undefined || this.#brokers.live.includes(home) ? undefined : this.#emptyEnds(topic, index)
  }

  /** The offset of the first record at or after a timestamp, if any. */
  async firstSince({ topic, index }: TopicPartition, timeMs: number): Promise<Position | undefined> {
    const home = this.#topics.homes.homeOf(topic, index)
    return home === undefined ? undefined : await this.#nodes.at(home, 'firstSince', [topic.id, index, timeMs])
  }

  #emptyEnds(topic: KafkaTopic, index: number): Ends {
    const start = this.#topics.homes.nextStartOf(topic, index)
    return { first: start, end: start }
  }
}
