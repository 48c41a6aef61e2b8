// SPDX-License-Identifier: Apache-2.0
// The offsets of shared partitions on a node that does not host their log. The feed reports only that the log has grown, so the cache asks
// a host for the partitions that changed since a position, and only for the topics that this node's clients use.
import { CoalescedCall } from '#base/async/coalesced-call'
import { sleep } from '#base/async/sleep'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { Offset, SharedOffsets } from '#contract/client/shared-partition-client'
import type { SharedPartitionTable } from '../../log/shared/shared-partition-table.ts'
import type { PartitionId, PartitionState } from '../../log/shared/shared-rows.ts'

/** Longer than a fetch can wait. */
const AWAITED_MS = 65_000
const IDLE_MS_MAX = 600_000
const RETRY_MS = 100
const TOPICS_PER_QUERY = 256
/** A reply ends after the topic with which it reaches this many partitions. */
const REPLY_PARTITIONS_MAX = 50_000

export type WantedTopic = readonly [topicId: string, since: Position]

export interface OffsetChanges {
  /** The end of the host's log. */
  readonly end: Position
  /** For each of the first wanted topics, its changed partitions. */
  readonly topics: readonly (readonly (readonly [index: number, first: Offset, end: Offset, bytes: number])[])[]
}

export interface OffsetCacheDeps {
  readonly clock: Clock
  /** The end of the log as this node knows it. Undefined once this node hosts the log, or stops. */
  end(): Position | undefined
  /** Asks a host that has reached `position`. With `isLinearizable`, the host first catches up with the leader. */
  query(wanted: readonly WantedTopic[], position: Position, isLinearizable: boolean): Promise<OffsetChanges>
  expectGrowth(): void
  onGrown(topicId: string, index: number): void
}

interface CachedTopic {
  readonly partitions: Map<number, SharedOffsets>
  /** The partitions reflect the log up to here; -1 before the first reply. */
  asOf: Position
  usedAtMs: number
}

export const offsetsIn = ({ first, end, bytesBefore, bytesEnd }: PartitionState): SharedOffsets => ({
  first,
  stableEnd: end,
  end,
  bytes: bytesEnd - bytesBefore,
})

/** Answers a query on a host. */
export function changesIn(table: SharedPartitionTable, end: Position, wanted: readonly WantedTopic[]): OffsetChanges {
  const topics: OffsetChanges['topics'][number][] = []
  let count = 0
  for (const [topicId, since] of wanted) {
    const topic = table.topics.get(topicId)
    const changed: [number, Offset, Offset, number][] = []
    if (topic !== undefined && topic.changedAt > since)
      for (const [index, state] of topic.partitions)
        if (state.changedAt > since) changed.push([index, state.first, state.end, state.bytesEnd - state.bytesBefore])
    topics.push(changed)
    count += changed.length
    if (count >= REPLY_PARTITIONS_MAX) break
  }
  return { end, topics }
}

export class OffsetCache {
  readonly #deps: OffsetCacheDeps
  readonly #topics = new Map<string, CachedTopic>()
  /** The topics that fetches wait for, and until when. */
  readonly #awaited = new Map<string, number>()
  readonly #queries = new CoalescedCall(() => this.#query())
  /** What the next query asks for. */
  #wanted = { topics: new Set<string>(), isLinearizable: false }
  #isFollowing = false
  /** The topics that this node has written to since their last query. */
  readonly #written = new Set<string>()
  #sweptAtMs = 0

  constructor(deps: OffsetCacheDeps) {
    this.#deps = deps
  }

  /** Continues from a replica that is being dropped, whose offsets clients may be using. */
  seed(table: SharedPartitionTable, end: Position): void {
    for (const { id, partitions } of table.topics.values()) {
      const topic = this.#use(id)
      topic.asOf = Math.max(topic.asOf, end)
      for (const [index, state] of partitions) merge(topic, index, offsetsIn(state))
    }
  }

  get({ topicId, index }: PartitionId): SharedOffsets | undefined {
    return this.#topics.get(topicId)?.partitions.get(index)
  }

  /** Makes the topic's next refresh ask a host, because this node's producers may have written beyond the feed. */
  noteWritten(topicId: string): void {
    if (this.#topics.has(topicId)) this.#written.add(topicId)
  }

  /** A trim does not grow the log, so a reader may be the first to notice it. */
  noteFirst(partition: PartitionId, first: Offset): void {
    const known = this.get(partition)
    if (known !== undefined && first > known.first) merge(this.#use(partition.topicId), partition.index, { ...known, first })
  }

  refresh(topicId: string, isLinearizable = false): Promise<void> | undefined {
    const isStale = this.#use(topicId).asOf < (this.#deps.end() ?? 0) || this.#written.has(topicId)
    if (!isStale && !isLinearizable) return undefined
    this.#wanted.topics.add(topicId)
    this.#wanted.isLinearizable ||= isLinearizable
    return this.#queries.join()
  }

  expectGrowth(topicId: string): void {
    this.#awaited.set(topicId, this.#deps.clock.monotonic() + AWAITED_MS)
    this.#deps.expectGrowth()
    if (this.#use(topicId).asOf < (this.#deps.end() ?? 0)) this.onLogGrown()
  }

  onLogGrown(): void {
    if (!this.#isFollowing && this.#awaited.size > 0) void this.#follow()
  }

  /** Refreshes the awaited topics until they are current. */
  async #follow(): Promise<void> {
    const { clock } = this.#deps
    this.#isFollowing = true
    while (this.#deps.end() !== undefined) {
      const nowMs = clock.monotonic()
      let refreshing: Promise<void> | undefined
      for (const [topicId, untilMs] of this.#awaited) {
        if (untilMs < nowMs) this.#awaited.delete(topicId)
        else refreshing = this.refresh(topicId) ?? refreshing
      }
      if (this.#awaited.size > 0) this.#deps.expectGrowth()
      if (refreshing === undefined) break
      await refreshing.catch((error: unknown) => ignoreFailure(error) ?? sleep(clock, RETRY_MS))
    }
    this.#isFollowing = false
  }

  async #query(): Promise<void> {
    const { topics, isLinearizable } = this.#wanted
    this.#wanted = { topics: new Set(), isLinearizable: false }
    const position = this.#deps.end() ?? 0
    for (const topicId of topics) this.#written.delete(topicId)
    for (let rest of slicesOf(topics, TOPICS_PER_QUERY))
      while (rest.length > 0) {
        const wanted = rest.map((topicId): WantedTopic => [topicId, Math.max(0, this.#use(topicId).asOf)])
        const changes = await this.#deps.query(wanted, position, isLinearizable)
        for (const [at, partitions] of changes.topics.entries()) this.#update(rest[at] as string, partitions, changes.end)
        rest = rest.slice(Math.max(1, changes.topics.length))
      }
    this.#evictIdle()
  }

  #update(topicId: string, partitions: OffsetChanges['topics'][number], asOf: Position): void {
    const topic = this.#use(topicId)
    topic.asOf = Math.max(topic.asOf, asOf)
    for (const [index, first, end, bytes] of partitions)
      if (merge(topic, index, { first, stableEnd: end, end, bytes })) this.#deps.onGrown(topicId, index)
  }

  #use(topicId: string): CachedTopic {
    let topic = this.#topics.get(topicId)
    if (topic === undefined) {
      topic = { partitions: new Map(), asOf: -1, usedAtMs: 0 }
      this.#topics.set(topicId, topic)
    }
    topic.usedAtMs = this.#deps.clock.monotonic()
    return topic
  }

  #evictIdle(): void {
    const nowMs = this.#deps.clock.monotonic()
    if (nowMs - this.#sweptAtMs < IDLE_MS_MAX) return
    this.#sweptAtMs = nowMs
    for (const [topicId, { usedAtMs }] of this.#topics) {
      if (nowMs - usedAtMs < IDLE_MS_MAX) continue
      this.#topics.delete(topicId)
      this.#written.delete(topicId)
    }
  }
}

/** Offsets never go back, whichever host has answered. Returns whether the partition has grown. */
function merge({ partitions }: CachedTopic, index: number, offsets: SharedOffsets): boolean {
  const known = partitions.get(index)
  const hasGrown = offsets.end > (known?.end ?? 0)
  const first = Math.max(offsets.first, known?.first ?? 0)
  const end = Math.max(first, offsets.end, known?.end ?? 0)
  partitions.set(index, { first, stableEnd: end, end, bytes: offsets.bytes })
  return hasGrown
}
