// SPDX-License-Identifier: Apache-2.0
// Sends a group's dead letters to its retry topics. A range queue on the dead-letter topic leases each letter, and accepts it after its
// copy is stored, so a letter is sent back once however often this runs. The dead-letter topic itself is not changed.

import { ignoreFailure } from '#base/error'
import { matches } from '#base/topic-filter'
import { currentExtent } from '#contract/client/confirmation'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Move } from '#contract/client/move'
import type { LeasedRange, LeasePolicy, RangeQueueId } from '#contract/client/range-queue-client'
import type { RocketmqContext } from '../context.ts'
import type { Groups } from '../group/compose-groups.ts'
import { INVISIBLE_MS_MAX, queueOf, type Subscription } from '../group/group.ts'
import { fetchRecords } from '../group/leased-records.ts'
import { isRetryTopic, originalOf, redriveSubscriptionOf, retrySubscriptionOf } from '../group/retry-topic.ts'
import { PROPERTY, type StoredRecord } from '../message.ts'
import { StatusError } from '../status.ts'
import type { TopicWriter } from '../topic-writer.ts'

const BATCH = { count: 256, bytesMax: 1024 * 1024, isBatchAligned: false } as const

/** Skipped letters stay leased until the end. No ordering key is needed, because one mover takes the letters in order. */
const POLICY: LeasePolicy = {
  leaseMs: INVISIBLE_MS_MAX,
  attemptsMax: 1_000_000,
  unsettledMax: 10_000,
  isReadCommitted: true,
  properties: { tag: PROPERTY.tag, orderingKey: 'rocketmq.no_ordering_key' },
}

export class Redrive {
  readonly #context: RocketmqContext
  readonly #groups: Groups
  readonly #writer: TopicWriter
  readonly #group: string
  readonly #source: Subscription
  /** Letters from these positions on arrived after the start. */
  readonly #ends = new Map<LogId, Position>()

  constructor(context: RocketmqContext, groups: Groups, writer: TopicWriter, group: string) {
    this.#context = context
    this.#groups = groups
    this.#writer = writer
    this.#group = group
    this.#source = redriveSubscriptionOf(group)
  }

  /** Fixes which letters `run` takes, and resolves with their number. */
  async begin(): Promise<number> {
    const { engine } = this.#context
    const { partitions, rangeQueues } = engine
    await partitions.catchUp([])
    const logs = rangeQueues.logsOf(this.#source.topic.filter)
    const extents = await Promise.all(logs.map(async (log) => ({ log, ...(await currentExtent(engine, log)) })))
    for (const { log, end } of extents) this.#ends.set(log, end)
    const { lag, isLagEstimated } = await this.#groups.progress.lagOf(this.#source)
    // The total limits the move, so an estimate must not be too low.
    return isLagEstimated ? extents.reduce((sum, { first, end }) => sum + end - first, 0) : lag
  }

  async run(move: Move): Promise<void> {
    for (const [log, end] of this.#ends) {
      const queue = queueOf(this.#source, log)
      try {
        await this.#drain(move, queue, end)
      } finally {
        await this.#context.engine.rangeQueues.releaseAll(queue, move.id).catch(ignoreFailure)
      }
    }
  }

  async #drain(move: Move, queue: RangeQueueId, end: Position): Promise<void> {
    const { rangeQueues } = this.#context.engine
    while (move.remaining > 0) {
      const pull = { ...BATCH, count: Math.min(BATCH.count, move.remaining), owner: move.id }
      const leased = await rangeQueues.acquire(queue, POLICY, pull)
      if (leased === 'deleted') {
        await this.#groups.store.openRedriveQueue(this.#group, queue.log)
        continue
      }
      const old = leased.filter(({ from }) => from < end)
      await this.#sendBack(move, queue, old)
      if (old.length < leased.length) return
      if (leased.length > 0) continue
      if (move.report.skipped >= POLICY.unsettledMax) return move.stop(`at most ${POLICY.unsettledMax} dead letters can be skipped`)
      if (!rangeQueues.mayBeReady(queue, POLICY)) return
    }
  }

  async #sendBack(move: Move, queue: RangeQueueId, ranges: readonly LeasedRange[]): Promise<void> {
    const { engine, shared } = this.#context
    const scope = shared.scopes.http
    const positions = ranges.map(({ from }) => from)
    const records = await fetchRecords(this.#context, queue.log, positions)
    const copies = new Map<LeasedRange, { readonly record: StoredRecord; readonly target: Subscription }>()
    for (const range of ranges) {
      const record = records.get(range.from)
      if (record === undefined) continue
      const target = this.#targetOf(record)
      if (typeof target === 'string') move.onSkipped(1, target)
      else copies.set(range, { record, target })
    }
    for (const { target } of copies.values()) await this.#groups.store.subscribe(target)
    for (let refusal = scope.refusal(); refusal !== undefined; refusal = scope.refusal())
      if (!(await move.mayRetry('unavailable'))) return move.stop(refusal)
    const appends = Array.from(copies.values(), ({ record: { headers, payload }, target }) => {
      scope.charge(1, payload.length, payload.length + headers.length)
      return this.#writer.append({ topic: target.topic.filter, headers, payload })
    })
    const outcomes = await Promise.allSettled(appends)
    const stored = new Set([...copies.keys()].filter((_, at) => outcomes[at]?.status === 'fulfilled'))
    const finished = ranges.filter((range) => stored.has(range) || !records.has(range.from))
    move.onMoved(stored.size)
    const settlements = finished.map(({ from, to }) => ({ from, to, action: 'accept' as const }))
    if (finished.length > 0 && (await engine.rangeQueues.settle(queue, POLICY, move.id, settlements)) !== 'done')
      move.stop('the leases of the dead letters have ended')
    const failure = outcomes.find((outcome) => outcome.status === 'rejected')?.reason
    if (failure instanceof StatusError) move.stop(failure.message)
    else if (failure !== undefined) throw failure
  }

  /** Only a topic that the group already consumes is a target, so a letter cannot claim its way into another one. */
  #targetOf({ headers }: StoredRecord): Subscription | string {
    const original = originalOf(headers)
    if (original === undefined) return 'a message was published to the dead-letter topic directly, and names no topic to return to'
    const group = this.#group
    const topics = this.#groups.store.get(group).topics.filter(({ filter }) => !isRetryTopic(filter) && matches(filter, original.topic))
    const topic = topics.find(({ name }) => name === original.topicName) ?? topics[0]
    return topic === undefined ? `the group does not consume the topic '${original.topic}'` : retrySubscriptionOf({ group, topic })
  }
}
