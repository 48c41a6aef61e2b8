// SPDX-License-Identifier: Apache-2.0
// The fetching half of ShareFetch. It waits until partitions report records, and only then acquires from them, so that one request
// can wait on many partitions without locking more than it asked for (D-1261).
//
// A call to a partition without a leader takes seconds to fail. The fetch leaves such a call running and serves the other partitions,
// whose records would otherwise use up their delivery attempts in responses that arrive too late (D-1263).

import { waitAtMost } from '#base/async/deadline'
import { Semaphore } from '#base/async/semaphore'
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { errorOf, ignoreFailure } from '#base/error'
import { isLastAttempt, type LeasedRange, type Pull, type RangeQueueId, type RangeSettlement } from '#contract/client/range-queue-client'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { awaitDeliveries, mustAwaitDeliveries } from '../fetch/delivery-wait.ts'
import { WAIT_MS_MAX } from '../fetch/fetch-service.ts'
import type { TopicPartition } from '../fetch/partition-ends.ts'
import { piecesOf, type ResponseBudget } from '../fetch/partition-fetch.ts'
import type { PartitionReader, ReadOptions } from '../fetch/partition-reader.ts'
import { isAdded, type TrackedTopic } from '../group/core/share-group.ts'
import type { Caller } from '../service.ts'
import { Refusal } from '../topic/refusal.ts'
import type { LastAttempts } from './last-attempts.ts'
import { LeasedRead, withoutAborted } from './leased-read.ts'
import type { SHARE_FETCH } from './share-api.ts'
import { refusalOf, type ShareDeps } from './share-deps.ts'
import { keyOf, type PartitionId, type SessionPartition, type ShareSession } from './share-sessions.ts'

type Request = RequestOf<typeof SHARE_FETCH>
export type FetchedPartition = PartitionId & NonNullable<ResponseOf<typeof SHARE_FETCH>['topics']>[number]['partitions'][number]

export interface FetcherDeps extends ShareDeps {
  readonly reader: PartitionReader
  readonly lastAttempts: LastAttempts
  /** Asks the group's coordinator for the topics that it has stored. */
  topicsOf(groupId: string): Promise<readonly TrackedTopic[]>
  onSent(caller: Caller, messages: number, bytes: number): void
}

/** One request. */
interface Fetch {
  readonly session: ShareSession
  readonly caller: Caller
  /** The only round that may still add records. Undefined once the request is answered. */
  round: Round | undefined
  pendingCalls: number
  /** Partitions with records or an error. */
  readonly results: FetchedPartition[]
  topics?: Promise<readonly TrackedTopic[]>
}

/** Concurrent acquisitions that share one response. */
interface Round extends ResponseBudget {
  readonly partitionCount: number
}

interface Target extends TopicPartition {
  readonly partition: SessionPartition
}

interface OpenTarget extends Target {
  readonly queue: RangeQueueId
}

const RESPONSE_BYTES_MAX = 8 * 1024 * 1024
/** The partitions that share one response. */
const ROUND_PARTITIONS_MAX = 16
const CONCURRENT_READS_MAX = 32
/** How long other partitions wait for a slow one. */
const STRAGGLER_MS = 500
/** How long a fetch without records waits for its pending calls, even if it asked for a shorter wait. */
const PENDING_MS = 4_000
/** The pause of a partition whose last attempt must wait for one from another broker. */
const CLAIM_RETRY_MS = { min: 20, max: 200 } as const
const NOT_ASSIGNED = new Refusal(KAFKA_ERROR.unknownTopicOrPartition, 'No share group of this name has subscribed to the topic.')

export class ShareFetcher {
  readonly #deps: FetcherDeps
  readonly #reads = new Semaphore(CONCURRENT_READS_MAX)
  #turns = 0

  constructor(deps: FetcherDeps) {
    this.#deps = deps
  }

  /** Returns as soon as it has any records, because their locks are running. */
  async fetch(session: ShareSession, request: Request, caller: Caller): Promise<readonly FetchedPartition[]> {
    const { clock } = this.#deps.ports
    const startMs = clock.monotonic()
    if (mustAwaitDeliveries(caller) && !(await awaitDeliveries(caller))) return []
    const waitMs = request.bytesMin > 0 ? Math.min(request.waitMsMax, WAIT_MS_MAX) : 0
    const fetch: Fetch = { session, caller, round: undefined, pendingCalls: 0, results: [] }
    while (!isAbandoned(fetch) && fetch.results.length === 0) {
      const { lateCalls } = session
      const targets = await this.#resolve(fetch)
      await this.#acquireFrom(fetch, this.#readyOf(session, targets), request)
      reportFailures(fetch)
      if (fetch.results.length > 0 || isAbandoned(fetch)) break
      const hasChanged = session.lateCalls !== lateCalls
      const leftMs = Math.ceil(startMs + Math.max(waitMs, hasChanged || fetch.pendingCalls > 0 ? PENDING_MS : 0) - clock.monotonic())
      if (leftMs <= 0) break
      if (!hasChanged && this.#readyOf(session, targets).length === 0) await this.#wait(fetch, targets, leftMs)
    }
    fetch.round = undefined
    return fetch.results
  }

  /** Repeated after every wait, since topics and permissions can change. */
  async #resolve(fetch: Fetch): Promise<readonly OpenTarget[]> {
    const { session, caller, results } = fetch
    const named = Array.from(
      groupBy(session.partitions.values(), ({ topicId }) => topicId),
      ([id, partitions]) => ({ id, name: '', partitions }),
    )
    const targets: Target[] = []
    await this.#deps.lookup.find<SessionPartition, unknown>(
      named,
      caller,
      (topic, partition) => targets.push({ topic, index: partition.index, partition }),
      (error, partition) => results.push({ ...partition, error }),
    )
    const unopened = targets.filter(({ partition }) => partition.state !== 'open' && isIdle(partition))
    await this.#callEach(fetch, unopened, (target) => this.#open(fetch, target))
    return targets.flatMap((target) => {
      const queue = this.#deps.shares.queueOf(session.groupId, target)
      return queue !== undefined && target.partition.state === 'open' ? { ...target, queue } : []
    })
  }

  /** State is created only in topics that the coordinator has stored, so that deleting the group finds all of it. */
  async #open(fetch: Fetch, target: Target): Promise<void> {
    const { shares } = this.#deps
    const { groupId } = fetch.session
    const { partition, topic } = target
    if (topic.filter !== undefined && shares.queueOf(groupId, target) === undefined) {
      partition.state = 'empty'
      return
    }
    if (partition.state === 'missing' || (await shares.progressOf(groupId, target)) === undefined) {
      fetch.topics ??= this.#deps.topicsOf(groupId)
      const tracked = (await fetch.topics).find(({ id }) => id === topic.id)
      if (tracked === undefined) {
        fetch.results.push({ ...partition, ...NOT_ASSIGNED })
        return
      }
      await shares.open(groupId, target, partition.state === 'empty' || isAdded(tracked, target.index) ? 0 : undefined)
    }
    partition.state = 'open'
  }

  /** Least recently served first. */
  #readyOf({ groupId }: ShareSession, targets: readonly OpenTarget[]): OpenTarget[] {
    const policy = this.#deps.settings.of(groupId)
    return targets
      .filter(({ queue, partition }) => isIdle(partition) && this.#deps.queues.mayBeReady(queue, policy))
      .sort((a, b) => a.partition.turn - b.partition.turn)
  }

  /** Divides the request's limits among a few partitions at a time, until some yield records. */
  async #acquireFrom(fetch: Fetch, ready: readonly OpenTarget[], { recordsMax, bytesMax, acquireMode }: Request): Promise<void> {
    const { session, results, caller } = fetch
    const responseBytesMax = Math.min(bytesMax, RESPONSE_BYTES_MAX, caller.scope?.deliveryBytesMax ?? bytesMax)
    for (const targets of roundsOf(ready, Math.min(recordsMax, ROUND_PARTITIONS_MAX))) {
      if (results.some(({ acquired }) => acquired !== undefined) || isAbandoned(fetch)) return
      const round = { takenBytes: 0, bytesMax: Math.max(0, responseBytesMax), partitionCount: targets.length }
      fetch.round = round
      const pull = { owner: session.memberId, isBatchAligned: acquireMode === 0, bytesMax: Math.floor(round.bytesMax / targets.length) }
      await this.#callEach(fetch, targets, (target, at) =>
        this.#acquire(fetch, round, target, { ...pull, count: Math.floor((recordsMax + at) / targets.length) }),
      )
    }
  }

  /** A partition that delivers nothing for lack of space keeps its place in line. */
  async #acquire(fetch: Fetch, round: Round, target: OpenTarget, pull: Pull): Promise<void> {
    const { queues, settings, lastAttempts, ports } = this.#deps
    const { session } = fetch
    const { queue, partition } = target
    const policy = settings.of(session.groupId)
    const { turn } = partition
    partition.turn = ++this.#turns
    const ranges = await queues.acquire(queue, policy, pull)
    if (ranges === 'deleted') partition.state = 'missing'
    if (ranges === 'deleted' || ranges.length === 0) return
    partition.isIsolated = ranges.some((range) => isLastAttempt(range, policy))
    let undelivered = ranges.map((range): RangeSettlement => ({ ...range, action: 'revoke' }))
    let isClaimed = true
    let isDelivered = false
    try {
      if (partition.isIsolated && round.partitionCount > 1) {
        partition.turn = turn
        return
      }
      const options = { caller: fetch.caller, isReadCommitted: policy.isReadCommitted }
      const { batches, acquired, settlements } = await this.#read(round, target, ranges, options)
      if (partition.isIsolated && batches.length > 0) isClaimed = await lastAttempts.claim(session, policy.leaseMs)
      partition.isSlow = fetch.round !== round
      if (partition.isSlow || isAbandoned(fetch) || !isClaimed) return
      undelivered = settlements
      if (batches.length === 0) {
        partition.turn = turn
        return
      }
      isDelivered = true
      session.queues.set(keyOf(partition), queue)
      fetch.results.push({ ...partition, records: piecesOf(batches), acquired })
      this.#deps.onSent(
        fetch.caller,
        acquired.reduce((sum, { first, last }) => sum + last - first + 1, 0),
        batches.reduce((sum, { bytes }) => sum + bytes.length, 0),
      )
    } finally {
      if (partition.isIsolated && !isDelivered) session.lastAttemptUntilMs = 0
      if (undelivered.length > 0) await queues.settle(queue, policy, pull.owner, undelivered).catch(ignoreFailure)
      if (!isClaimed) await sleep(ports.clock, ports.random.range(CLAIM_RETRY_MS.min, CLAIM_RETRY_MS.max))
    }
  }

  /** Records that were first locked with a weaker isolation level may be aborted, so the read applies the level again. */
  async #read(round: Round, target: OpenTarget, ranges: readonly LeasedRange[], options: ReadOptions): Promise<LeasedRead> {
    const { ends, reader } = this.#deps
    const { topic, index, queue } = target
    // The leader may be ahead of this node.
    if (ends.ofLog(topic, index)[options.isReadCommitted ? 'stableEnd' : 'end'] < (ranges.at(-1)?.to ?? 0)) await ends.catchUp([target])
    const read = new LeasedRead(
      async (from, bytesMax) => withoutAborted(await reader.read(target, queue.log, from, bytesMax, options)),
      round,
    )
    await this.#reads.run(() => read.run(ranges, ends.ofLog(topic, index).first))
    return read
  }

  /** Calls the partitions concurrently, and leaves stragglers running. A straggler wakes the session's fetch when it ends. */
  async #callEach<T extends Target>(fetch: Fetch, targets: readonly T[], call: (target: T, at: number) => Promise<void>): Promise<void> {
    if (targets.length === 0) return
    const { clock, crash } = this.#deps.ports
    const { session, caller } = fetch
    let isLate = false
    const run = async (target: T, at: number): Promise<void> => {
      const { partition } = target
      partition.isSlow = false
      fetch.pendingCalls++
      try {
        await call(target, at)
      } catch (error) {
        partition.failure = refusalOf(error, caller)
      }
      partition.call = undefined
      fetch.pendingCalls--
      if (!isLate) return
      session.lateCalls++
      session.sleeper.wake()
    }
    const wasSlow = targets.map(({ partition }) => partition.isSlow)
    const calls = targets.map((target, at) => {
      target.partition.call = run(target, at).catch((error: unknown) => crash(errorOf(error)))
      return target.partition.call
    })
    await Promise.all([waitAtMost(clock, STRAGGLER_MS, Promise.all(calls)), ...calls.filter((_, at) => wasSlow[at])])
    isLate = true
  }

  async #wait({ session, caller }: Fetch, targets: readonly OpenTarget[], waitMs: number): Promise<void> {
    const wake = (): void => session.sleeper.wake()
    const stops = [caller.whenClosed(wake), ...targets.map(({ queue }) => this.#deps.queues.watch(queue, wake))]
    await session.sleeper.sleep(waitMs)
    for (const stop of stops) stop()
  }
}

const isAbandoned = ({ session, caller }: Fetch): boolean => session.isClosed || caller.isClosed

const isIdle = ({ call, failure }: SessionPartition): boolean => call === undefined && failure === undefined

/** Keeps the order of the targets. An isolated partition has a round to itself. */
function roundsOf(targets: readonly OpenTarget[], sizeMax: number): readonly (readonly OpenTarget[])[] {
  const rounds: OpenTarget[][] = []
  let shared: OpenTarget[] = []
  for (const target of targets)
    if (target.partition.isIsolated) rounds.push([target])
    else {
      if (shared.length === sizeMax) shared = []
      if (shared.push(target) === 1) rounds.push(shared)
    }
  return rounds
}

function reportFailures({ session, results }: Fetch): void {
  for (const partition of session.partitions.values()) {
    if (partition.failure !== undefined) results.push({ ...partition, ...partition.failure })
    partition.failure = undefined
  }
}
