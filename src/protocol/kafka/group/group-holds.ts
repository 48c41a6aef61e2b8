// SPDX-License-Identifier: Apache-2.0
// Reports what consumer groups and share groups are owed, from their stored state. A group that has a position in one partition of a
// topic is owed the others whole, because some clients commit only where they have read.

import { LoopShare } from '#base/async/loop-share'
import { matches } from '#base/topic-filter'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { LogId, Position } from '#contract/client/engine-client'
import type { CachingHoldSink, DurableReader, RetentionHoldSink } from '#contract/client/retention-holds'
import { QueueStarts } from '#messaging'
import type { KafkaContext } from '../context.ts'
import type { KafkaTopic } from '../topic/topic.ts'
import type { Topics } from '../topic/topics.ts'
import { isViewable, logsBySource, type Source, type ViewLayout } from '../topic/view/view-layout.ts'
import { queueIn } from './share-queue.ts'
import { contentsOf } from './store/group-store.ts'
import { type GroupValues, StoredGroups } from './store/stored-groups.ts'

/** The position of a reader in a log that it does not read. */
const NEVER: Position = Number.MAX_SAFE_INTEGER

/** A view as a group reads it. */
interface ReadView {
  readonly filters: readonly string[]
  /** By partition. */
  readonly logs: readonly (LogId | undefined)[]
  /** The matching logs that no view shows. */
  readonly hidden: readonly (readonly [LogId, Position])[]
}

/** A group's offsets by partition. Undefined for a share group, whose positions are in the logs. */
type Offsets = ReadonlyMap<number, number> | undefined

export class GroupHolds {
  readonly #context: KafkaContext
  readonly #topics: Topics
  readonly #nodes: ClusterQueryClient<{ filters: () => Promise<readonly string[]> }>

  constructor(context: KafkaContext, topics: Topics) {
    const { nodes, shared } = context
    this.#context = context
    this.#topics = topics
    this.#nodes = nodes.share('kafkaViews', { filters: async () => shared.messaging.views.all('kafka').map(({ filter }) => filter) })
  }

  async reportRetentionHolds(sink: CachingHoldSink): Promise<void> {
    const { kv, kvShards, ports, partitions, shared } = this.#context
    const share = new LoopShare(ports.clock)
    const groups = await StoredGroups.find(kv, kvShards, share)
    if (groups === undefined) return
    const version = await groups.version()
    await Promise.all([this.#topics.upToDate(), partitions.catchUp([])])
    const inputs = [GroupHolds, version, this.#topics.all(), this.#topics.views.layoutsRevision, shared.messaging.store.logs()]
    await sink.cached(inputs, async (stored) => this.#report(await groups.read(), share, stored))
  }

  async #report(groups: ReadonlyMap<string, GroupValues>, share: LoopShare, sink: RetentionHoldSink): Promise<void> {
    // A topic is created before its first commit, but maybe after the last barrier.
    await this.#topics.upToDate()
    const starts = new QueueStarts(this.#context)
    const layouts = this.#topics.views.layoutsById()
    const logs = logsBySource(this.#context.shared.messaging.store.logs())
    const views = new Map<string, ReadView>()
    const lowest = new Map<KafkaTopic, number[]>()
    for (const [name, values] of groups) {
      const reader: DurableReader = { kind: 'kafka-group', name, release: ['kafka-groups', 'delete', name] }
      for (const [id, offsets] of offsetsIn(values)) {
        await share.enter()
        const positionsIn = async (byIndex: ReadView['logs']): Promise<readonly number[]> => {
          if (offsets !== undefined) return byIndex.map((_, index) => offsets.get(index) ?? 0)
          const found = await starts.of(byIndex.flatMap((log) => (log === undefined ? [] : queueIn(log, id, name))))
          return byIndex.map((log) => found.get(log ?? -1) ?? 0)
        }
        const [layout, topic] = [layouts.get(id), this.#topics.byId(id)]
        if (layout !== undefined) {
          const view = views.get(id) ?? (await this.#viewOf(layout, layouts, (source) => logs.get(source)?.id))
          views.set(id, view)
          const positions = await positionsIn(view.logs)
          const reached = new Map(view.hidden)
          for (const [index, log] of view.logs.entries()) if (log !== undefined) reached.set(log, positions[index] ?? 0)
          for (const filter of view.filters) sink.owe(reader, filter, reached)
        } else if (topic !== undefined && topic.isInternal !== true && topic.isInMemory !== true) {
          const positions = await positionsIn(Array.from({ length: topic.partitionCount }, (_, index) => this.#topics.logOf(topic, index)))
          const known = lowest.get(topic)
          lowest.set(
            topic,
            positions.map((offset, index) => Math.min(offset, known?.[index] ?? offset)),
          )
        }
      }
    }
    for (const [{ name }, offsets] of lowest)
      await share.each(offsets.entries(), ([index, offset]) => sink.owePartition(name, index, offset))
  }

  async #viewOf(layout: ViewLayout, all: ReadonlyMap<string, ViewLayout>, logOf: (source: Source) => LogId | undefined): Promise<ReadView> {
    const filters = layout.filter === undefined ? await this.#unrecordedFilters(all) : [layout.filter]
    const hidden = this.#context.shared.messaging.store
      .logs()
      .filter((log) => !isViewable(log) && filters.some((filter) => log.topic === undefined || matches(filter, log.topic)))
    return { filters, logs: layout.sources.map(logOf), hidden: hidden.map(({ id }) => [id, NEVER]) }
  }

  /** Release 0.4.0 stored layouts without their filters. Such a view is in another node's file, or has been removed. */
  async #unrecordedFilters(layouts: ReadonlyMap<string, ViewLayout>): Promise<readonly string[]> {
    const { answers, missing } = await this.#nodes.all('filters', [])
    if (missing.length > 0) return ['#']
    const recorded = new Set(Array.from(layouts.values(), ({ filter }) => filter))
    return [...new Set(answers.flatMap(({ value }) => value))].filter((filter) => !recorded.has(filter))
  }
}

/** By topic id. An offset that a transaction has staged counts if it is lower, or the first in its topic. */
function offsetsIn(values: GroupValues): ReadonlyMap<string, Offsets> {
  const { blocks, staged, members } = contentsOf(values)
  const topics = new Map<string, Map<number, number>>()
  for (const [isStaged, list] of [[false, blocks] as const, [true, staged] as const])
    for (const { topicId, offsets } of list) {
      const byIndex = topics.get(topicId) ?? new Map<number, number>()
      topics.set(topicId, byIndex)
      for (const { partition, offset } of offsets)
        byIndex.set(partition, Math.max(0, isStaged ? Math.min(offset, byIndex.get(partition) ?? 0) : offset))
    }
  const snapshot = topics.size === 0 ? members()?.snapshot : undefined
  return snapshot?.type === 'share' ? new Map(snapshot.topics.map(({ id }) => [id, undefined])) : topics
}
