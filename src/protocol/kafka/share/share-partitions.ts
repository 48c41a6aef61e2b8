// SPDX-License-Identifier: Apache-2.0
// The life cycle of a share group's state in a partition, which is a range queue in the partition's log.
import { Semaphore } from '#base/async/semaphore'
import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { EngineClient, Position } from '#contract/client/engine-client'
import {
  RANGE_QUEUES_MAX,
  type RangeProgress,
  type RangeQueueClient,
  type RangeQueueId,
  type RangeState,
} from '#contract/client/range-queue-client'
import type { AnnounceReader } from '#messaging'
import type { PartitionEnds, TopicPartition } from '../fetch/partition-ends.ts'
import type { TimeSearch } from '../fetch/time-search.ts'
import { queueIn } from '../group/share-queue.ts'
import type { ShareState } from '../group/share-state.ts'
import type { GroupSettings } from '../topic/setting/group-settings.ts'
import { type KafkaTopic, type KafkaTopics, OFFSETS_TOPIC_USE, unsupportedIn } from '../topic/topic.ts'
import { isViewable } from '../topic/view/view-layout.ts'

export interface SharePartitionDeps {
  readonly clock: Pick<Clock, 'realtime'>
  readonly queues: RangeQueueClient
  readonly store: Pick<EngineClient, 'logs'>
  readonly topics: KafkaTopics
  readonly ends: PartitionEnds
  readonly search: TimeSearch
  readonly settings: GroupSettings
  readonly announceReader: AnnounceReader
}

const CONCURRENCY = 64

export const partitionsOf = (topic: KafkaTopic): readonly TopicPartition[] =>
  Array.from({ length: topic.partitionCount }, (_, index) => ({ topic, index }))

export class SharePartitions implements ShareState {
  readonly #deps: SharePartitionDeps
  readonly #creations = new Semaphore(CONCURRENCY)

  constructor(deps: SharePartitionDeps) {
    this.#deps = deps
  }

  /** Undefined while the partition has no log, and for a shared or memory partition. */
  queueOf(groupId: string, { topic, index }: TopicPartition): RangeQueueId | undefined {
    const log = this.#deps.topics.logOf(topic, index)
    return log === undefined || topic.shared !== undefined || topic.isInMemory ? undefined : queueIn(log, topic.id, groupId)
  }

  async progressOf(groupId: string, partition: TopicPartition): Promise<RangeProgress | undefined> {
    const queue = this.queueOf(groupId, partition)
    return queue && (await this.#deps.queues.progress(queue))
  }

  async stateOf(groupId: string, partition: TopicPartition, offset: Position): Promise<RangeState | undefined> {
    const queue = this.queueOf(groupId, partition)
    return queue && (await this.#deps.queues.stateOf(queue, offset))
  }

  /** Creates the state unless it exists, at `start` or where the group's settings say. */
  open(groupId: string, partition: TopicPartition, start: Position | undefined): Promise<void> {
    return this.#creations.run(async () => this.#create(groupId, partition, start ?? (await this.#startOf(groupId, partition)), false))
  }

  reset(groupId: string, partition: TopicPartition, start: Position): Promise<void> {
    return this.#creations.run(() => this.#create(groupId, partition, start, true))
  }

  async remove(groupId: string, topicIds: readonly string[]): Promise<void> {
    const { topics, ends, queues } = this.#deps
    const partitions = topicIds.flatMap((id) => topics.byId(id) ?? []).flatMap(partitionsOf)
    await ends.catchUp(partitions)
    for (const slice of slicesOf(partitions, CONCURRENCY))
      await Promise.all(slice.flatMap((partition) => this.queueOf(groupId, partition) ?? []).map((queue) => queues.delete(queue)))
  }

  async removeFromViews(groupId: string, viewIds: readonly string[]): Promise<void> {
    const { store, queues } = this.#deps
    const logs = store.logs().filter(isViewable)
    for (const viewId of viewIds)
      for (const slice of slicesOf(logs, CONCURRENCY)) await Promise.all(slice.map(({ id }) => queues.delete(queueIn(id, viewId, groupId))))
  }

  async #startOf(groupId: string, { topic, index }: TopicPartition): Promise<Position> {
    const { clock, topics, ends, search, settings } = this.#deps
    await Promise.all([settings.upToDate(), ends.catchUp([{ topic, index }])])
    const { start } = settings.of(groupId)
    const { first, end } = ends.ofLog(topic, index)
    const log = topics.logOf(topic, index)
    if (start === 'earliest') return first
    if (start === 'latest' || log === undefined) return end
    return (await search.firstSince({ topic, index }, log, Math.max(0, Math.floor(clock.realtime() - start.ageMs))))?.offset ?? end
  }

  async #create(groupId: string, partition: TopicPartition, start: Position, replaces: boolean): Promise<void> {
    const { topic, index } = partition
    if (topic.isInternal) throw new PlatformError(ERROR_CODES.conflict, OFFSETS_TOPIC_USE)
    const unsupported = unsupportedIn(topic, 'share groups')
    if (unsupported !== undefined) throw new PlatformError(ERROR_CODES.conflict, `'${topic.name}': ${unsupported}`)
    if (topic.filter === undefined) await this.#deps.topics.createLog(topic, index)
    const queue = this.queueOf(groupId, partition)
    const outcome = queue && (await this.#deps.queues.create(queue, { filter: topic.filter ?? topic.name, start, replaces }))
    const name = `partition ${index} of '${topic.name}'`
    if (outcome === 'deleted') throw new PlatformError(ERROR_CODES.notReady, `${name} is being deleted`)
    if (outcome === 'full')
      throw new PlatformError(ERROR_CODES.quotaExceeded, `${name} has the maximum of ${RANGE_QUEUES_MAX} share groups; delete unused ones`)
    if (start < this.#deps.ends.ofLog(topic, index).end) await this.#deps.announceReader([topic.filter ?? topic.name])
  }
}
