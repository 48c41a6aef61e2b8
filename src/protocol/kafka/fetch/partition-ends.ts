// SPDX-License-Identifier: Apache-2.0
// Start and end offsets of partitions, including those of views.

import { groupBy } from '#base/collection/group-by'
import type { LogId, Position } from '#contract/client/engine-client'
import type { PartitionClient, PartitionOffsets } from '#contract/client/partition-client'
import type { MessageCount, ScanBudget, ShardStore, ViewScanner } from '#messaging'
import type { KafkaError } from '../codec/kafka-error.ts'
import type { Caller } from '../service.ts'
import { type KafkaTopic, type KafkaTopics, offsetsOf } from '../topic/topic.ts'
import { codeOfFailure } from './read-failure.ts'

export interface Ends {
  readonly first: Position
  /** Offset after the last message. The offsets of a view have gaps, so `end - first` is more than the number of its messages. */
  readonly end: Position
}

export interface TopicPartition {
  readonly topic: KafkaTopic
  readonly index: number
}

type Partitions = Pick<PartitionClient, 'catchUp' | 'endOfMatching' | 'offsetsOf' | 'shared'>
type Store = Pick<ShardStore, 'isUnavailable'>

/** Knows the offsets of the memory partitions of other brokers. */
interface Homes {
  endsOf(partition: TopicPartition): Promise<Ends>
  endsIfUnavailable(partition: TopicPartition): Ends | undefined
  upToDate(): Promise<void>
}

export class PartitionEnds {
  readonly #partitions: Partitions
  readonly #topics: Pick<KafkaTopics, 'logOf'>
  readonly #views: ViewScanner
  readonly #store: Store
  readonly #homes: Homes

  constructor(partitions: Partitions, topics: Pick<KafkaTopics, 'logOf'>, views: ViewScanner, store: Store, homes: Homes) {
    this.#homes = homes
    this.#store = store
    this.#views = views
    this.#partitions = partitions
    this.#topics = topics
  }

  /** The offsets according to this node. For a view, a shared or a memory partition this may read the log or ask a node, and reject. */
  async of(topic: KafkaTopic, index: number, budget?: ScanBudget): Promise<Ends> {
    const log = this.#topics.logOf(topic, index)
    if (topic.isInMemory && log === undefined) return await this.#homes.endsOf({ topic, index })
    if (topic.shared !== undefined) await this.refresh({ topic, index })
    if (log === undefined || topic.filter === undefined) return this.ofLog(topic, index)
    const end = await this.#partitions.endOfMatching(log, topic.filter)
    const { first } = this.#partitions.offsetsOf(log)
    return { first, end: await this.#views.reachableEnd(log, topic.filter, first, end ?? 0, budget) }
  }

  /** The last known bounds of a partition whose only host is down. Undefined for any other. */
  ofUnavailable(topic: KafkaTopic, index: number): Ends | undefined {
    if (topic.isInMemory) return this.#homes.endsIfUnavailable({ topic, index })
    const log = this.#topics.logOf(topic, index)
    return log !== undefined && this.#store.isUnavailable(log) ? this.ofLog(topic, index) : undefined
  }

  /** Messages of a view in [from, end); for other topics, offsets. */
  async count(topic: KafkaTopic, index: number, from: Position, end: Position, budget?: ScanBudget): Promise<MessageCount> {
    const log = this.#topics.logOf(topic, index)
    if (log === undefined || topic.filter === undefined) return { messages: end - from, isEstimate: false }
    return await this.#views.count(log, topic.filter, from, end, budget)
  }

  /** See `ViewScanner.startRound`. */
  startRound(): void {
    this.#views.startRound()
  }

  /** The bounds of the underlying log. A view's stripe may end far past the view's last message. */
  ofLog(topic: KafkaTopic, index: number): PartitionOffsets {
    return offsetsOf(this.#partitions, topic, index, this.#topics.logOf(topic, index))
  }

  /** `ofLog` knows a shared partition on other nodes only after this or `catchUp`. Undefined if there is nothing to wait for. */
  refresh({ topic, index }: TopicPartition): Promise<void> | undefined {
    const log = topic.shared && this.#topics.logOf(topic, index)
    return log === undefined ? undefined : this.#partitions.shared.refresh(log, topic.id)
  }

  /** Resolves when this node has all that was committed to these partitions before the call. Rejects with notReady. */
  async catchUp(partitions: readonly TopicPartition[]): Promise<void> {
    if (partitions.some(({ topic }) => topic.isInMemory)) await this.#homes.upToDate()
    const known = this.#logsOf(partitions)
    await this.#partitions.catchUp([...known])
    const learned = [...this.#logsOf(partitions)].filter((log) => !known.has(log))
    if (learned.length > 0) await this.#partitions.catchUp(learned)
    const shared = new Map<string, Promise<void>>()
    for (const { topic, index } of partitions) {
      const log = topic.shared && this.#topics.logOf(topic, index)
      if (log !== undefined && !shared.has(topic.id + log)) shared.set(topic.id + log, this.#partitions.shared.catchUp(log, topic.id))
    }
    await Promise.all(shared.values())
  }

  /** Like `catchUp`, but a log fails only its own partitions. Resolves with the error code of each of those. */
  async catchUpEach(partitions: readonly TopicPartition[], caller: Caller): Promise<ReadonlyMap<TopicPartition, KafkaError>> {
    const failures = new Map<TopicPartition, KafkaError>()
    const byLog = groupBy(partitions, ({ topic, index }) => this.#topics.logOf(topic, index))
    const attempts = Array.from(byLog.values(), (ofLog) =>
      this.catchUp(ofLog).catch((error: unknown) => {
        const code = codeOfFailure(error, caller)
        for (const partition of ofLog) failures.set(partition, code)
      }),
    )
    await Promise.all(attempts)
    return failures
  }

  #logsOf(partitions: readonly TopicPartition[]): ReadonlySet<LogId> {
    return new Set(partitions.flatMap(({ topic, index }) => this.#topics.logOf(topic, index) ?? []))
  }
}
