// SPDX-License-Identifier: Apache-2.0
// The fetching half of ShareFetch. It waits until partitions report records, and only then acquires from them, so that one request
// can wait on many partitions without locking more than it asked for.
//
// A pull from a slow partition may outlive its request, and the member's next fetch then delivers the records (D-1263).

import { Semaphore } from '#base/async/semaphore'
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { ignoreFailure } from '#base/error'
import {
  isLastAttempt,
  type LeasedRange,
  type LeasePolicy,
  type Pull,
  type RangeQueueId,
  type RangeSettlement,
} from '#contract/client/range-queue-client'
import type { Pulled, PullScheduler, PullTask, RequestPulls } from '#messaging'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { awaitDeliveries, mustAwaitDeliveries } from '../fetch/delivery-wait.ts'
import { WAIT_MS_MAX } from '../fetch/fetch-service.ts'
import type { TopicPartition } from '../fetch/partition-ends.ts'
import { piecesOf, type ResponseBudget } from '../fetch/partition-fetch.ts'
import type { PartitionReader, ReadOptions } from '../fetch/partition-reader.ts'
import { isAdded, isRestored, type TrackedTopic } from '../group/core/share-group.ts'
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
  readonly pulls: PullScheduler<PulledRecords>
  /** Asks the group's coordinator for the topics that it has stored. */
  topicsOf(groupId: string): Promise<readonly TrackedTopic[]>
  onSent(caller: Caller, messages: number, bytes: number): void
}

export interface PulledRecords extends Pulled, Pick<LeasedRead, 'batches' | 'acquired'> {
  readonly target: OpenTarget
  readonly round: Round
  readonly policy: LeasePolicy
  readonly isLastAttempt: boolean
  /** A last attempt that must wait for one from another broker. */
  isContended: boolean
}

/** What a request allows its response to hold. */
interface Limits extends Pick<Request, 'recordsMax' | 'bytesMax'>, Pick<Pull, 'isBatchAligned'> {}

/** One request. */
interface Fetch {
  readonly session: ShareSession
  readonly caller: Caller
  readonly limits: Limits
  readonly pulls: RequestPulls<PulledRecords>
  /** Monotonic. Ends the wait for running pulls. */
  readonly deadlineMs: number
  /** Partitions with records or an error. */
  readonly results: FetchedPartition[]
  topics?: Promise<readonly TrackedTopic[]>
}

/** Concurrent pulls that divide the limits of one request. A response has the records of one round. */
interface Round extends ResponseBudget {
  readonly caller: Caller
  readonly limits: Limits
  readonly partitionCount: number
}

interface Target extends TopicPartition {
  readonly key: string
  readonly partition: SessionPartition
}

interface OpenTarget extends Target {
  readonly queue: RangeQueueId
}

const RESPONSE_BYTES_MAX = 8 * 1024 * 1024
/** The partitions that share one response. */
const ROUND_PARTITIONS_MAX = 16
const CONCURRENT_READS_MAX = 32
/** How long a fetch without records waits for its running pulls, even if it asked for a shorter wait. */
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
    const { recordsMax, acquireMode } = request
    const bytesMax = Math.max(0, Math.min(request.bytesMax, RESPONSE_BYTES_MAX, caller.scope?.deliveryBytesMax ?? request.bytesMax))
    const limits = { recordsMax, bytesMax, isBatchAligned: acquireMode === 0 }
    const pulls = this.#deps.pulls.begin(session.id, this.#deps.settings.of(session.groupId).leaseMs, session.sleeper)
    const fetch: Fetch = { session, caller, limits, pulls, deadlineMs: startMs + Math.max(waitMs, PENDING_MS), results: [] }
    try {
      while (!isAbandoned(fetch) && fetch.results.length === 0) {
        const { lateEvents } = pulls
        const targets = await this.#resolve(fetch)
        await this.#acquireFrom(fetch, targets)
        reportFailures(fetch)
        if (fetch.results.length > 0 || isAbandoned(fetch)) break
        const hasChanged = pulls.lateEvents !== lateEvents
        const leftMs = Math.ceil((hasChanged || pulls.isPulling ? fetch.deadlineMs : startMs + waitMs) - clock.monotonic())
        if (leftMs <= 0) break
        if (!hasChanged && this.#readyOf(fetch, targets).length === 0) await this.#wait(fetch, targets, leftMs)
      }
    } finally {
      pulls.end(isAbandoned(fetch))
    }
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
      (topic, partition) => targets.push({ key: keyOf(partition), topic, index: partition.index, partition }),
      (error, partition) => results.push({ ...partition, error }),
    )
    const openings = targets
      .filter((target) => target.partition.state !== 'open' && isIdle(fetch, target))
      .map((target) => taskOf(fetch, target, () => this.#open(fetch, target)))
    if (openings.length > 0) await fetch.pulls.run(openings, fetch.deadlineMs)
    return targets.flatMap((target) => {
      const queue = this.#deps.shares.queueOf(session.groupId, target)
      return queue !== undefined && target.partition.state === 'open' ? { ...target, queue } : []
    })
  }

  /** State is created only in topics that the coordinator has stored, so that deleting the group finds all of it. */
  async #open(fetch: Fetch, target: Target): Promise<void> {
    const { shares, coordinator } = this.#deps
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
      const isAllOwed = partition.state === 'empty' || isAdded(tracked, target.index) || isRestored(tracked, coordinator.rewinder.epoch)
      await shares.open(groupId, target, isAllOwed ? 0 : undefined)
    }
    partition.state = 'open'
  }

  /** Least recently served first. */
  #readyOf(fetch: Fetch, targets: readonly OpenTarget[]): OpenTarget[] {
    const policy = this.#deps.settings.of(fetch.session.groupId)
    return targets
      .filter((target) => isIdle(fetch, target) && this.#deps.queues.mayBeReady(target.queue, policy, fetch.session.memberId))
      .sort((a, b) => a.partition.turn - b.partition.turn)
  }

  /** Divides the request's limits among a few partitions at a time, until some yield records. */
  async #acquireFrom(fetch: Fetch, all: readonly OpenTarget[]): Promise<void> {
    const { session, caller, limits, pulls } = fetch
    const { recordsMax, bytesMax, isBatchAligned } = limits
    if (await this.#deliver(fetch, all)) return
    for (const planned of roundsOf(fetch, this.#readyOf(fetch, all))) {
      if (isAbandoned(fetch)) return
      const targets = planned.filter((target) => isIdle(fetch, target))
      if (targets.length === 0) continue
      const round = { caller, limits, takenBytes: 0, bytesMax, partitionCount: targets.length }
      const tasks = targets.map((target, at) => {
        const count = Math.min(Math.floor((recordsMax + at) / targets.length), pulls.countMax(target.key))
        const pull = {
          owner: session.memberId,
          reader: session.memberId,
          count,
          isBatchAligned,
          bytesMax: Math.floor(bytesMax / targets.length),
        }
        return taskOf(fetch, target, (offer) => this.#acquire(session, round, target, pull, offer))
      })
      await pulls.run(tasks, fetch.deadlineMs)
      if (await this.#deliver(fetch, all)) return
    }
  }

  /** A partition that delivers nothing for lack of space keeps its place in line. */
  async #acquire(
    { groupId, memberId }: ShareSession,
    round: Round,
    target: OpenTarget,
    pull: Pull,
    offer: (pulled: PulledRecords) => void,
  ): Promise<void> {
    const { queues, settings, ports } = this.#deps
    const { queue, partition } = target
    const policy = settings.of(groupId)
    const settle = (settlements: readonly RangeSettlement[]): Promise<unknown> =>
      queues.settle(queue, policy, pull.owner, settlements).catch(ignoreFailure)
    const { turn } = partition
    partition.turn = ++this.#turns
    const ranges = await queues.acquire(queue, policy, pull)
    if (ranges === 'deleted') partition.state = 'missing'
    if (ranges === 'deleted' || ranges.length === 0) return
    partition.isIsolated = ranges.some((range) => isLastAttempt(range, policy))
    let undelivered = ranges.map((range): RangeSettlement => ({ ...range, action: 'revoke' }))
    try {
      if (partition.isIsolated && round.partitionCount > 1) {
        partition.turn = turn
        return
      }
      const options = { caller: round.caller, isReadCommitted: policy.isReadCommitted }
      const { batches, acquired, settlements, withheld } = await this.#read(round, target, ranges, options)
      if (withheld.length > 0) queues.decline(queue, policy, memberId, withheld)
      undelivered = settlements
      if (batches.length === 0) {
        partition.turn = turn
        return
      }
      const pulled: PulledRecords = {
        target,
        round,
        policy,
        batches,
        acquired,
        count: acquired.reduce((sum, { first, last }) => sum + last - first + 1, 0),
        bytes: batches.reduce((sum, { bytes }) => sum + bytes.length, 0),
        isLastAttempt: partition.isIsolated,
        isContended: false,
        async release() {
          await settle(acquired.map(({ first, last }) => ({ from: first, to: last + 1, action: 'revoke' })))
          if (pulled.isContended) await sleep(ports.clock, ports.random.range(CLAIM_RETRY_MS.min, CLAIM_RETRY_MS.max))
        },
      }
      offer(pulled)
    } finally {
      if (undelivered.length > 0) await settle(undelivered)
    }
  }

  /** Adds the records of the oldest round that has any to the response. Returns false if none has. */
  async #deliver(fetch: Fetch, targets: readonly OpenTarget[]): Promise<boolean> {
    const { session, caller, pulls, results } = fetch
    while (!isAbandoned(fetch)) {
      const offered = pulls.results((pulled) => this.#fits(fetch, targets, pulled))
      const [oldest] = offered
      if (oldest === undefined) break
      if (oldest.isLastAttempt && !(await this.#claim(fetch, oldest))) continue
      for (const pulled of offered.filter(({ round }) => round === oldest.round)) {
        const { target, batches, acquired, count, bytes } = pulled
        pulls.take(pulled)
        session.queues.set(target.key, target.queue)
        results.push({ ...target.partition, records: piecesOf(batches), acquired })
        this.#deps.onSent(caller, count, bytes)
      }
      return true
    }
    return false
  }

  /** Whether this fetch could have made the pull itself. A new session has new partition objects, and so takes over no records. */
  #fits({ session, caller, limits }: Fetch, targets: readonly OpenTarget[], { target, round, policy }: PulledRecords): boolean {
    const { leaseMs, isReadCommitted } = this.#deps.settings.of(session.groupId)
    const { recordsMax, bytesMax, isBatchAligned } = round.limits
    return (
      round.caller === caller &&
      recordsMax <= limits.recordsMax &&
      bytesMax <= limits.bytesMax &&
      (limits.isBatchAligned || !isBatchAligned) &&
      policy.leaseMs === leaseMs &&
      policy.isReadCommitted === isReadCommitted &&
      targets.some(({ partition, queue }) => partition === target.partition && queue.log === target.queue.log)
    )
  }

  /** Takes a last attempt, unless the member has one from another broker. It stays on offer meanwhile, so closing the session revokes it. */
  async #claim(fetch: Fetch, pulled: PulledRecords): Promise<boolean> {
    const { session, pulls } = fetch
    pulled.isContended = !(await this.#deps.lastAttempts.claim(session, pulled.policy.leaseMs))
    if (!pulled.isContended && !isAbandoned(fetch) && pulls.take(pulled)) return true
    session.lastAttemptUntilMs = 0
    pulls.release(pulled)
    return false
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

  async #wait({ session, caller }: Fetch, targets: readonly OpenTarget[], waitMs: number): Promise<void> {
    const wake = (): void => session.sleeper.wake()
    const stops = [caller.whenClosed(wake), ...targets.map(({ queue }) => this.#deps.queues.watch(queue, wake))]
    await session.sleeper.sleep(waitMs)
    for (const stop of stops) stop()
  }
}

const isAbandoned = ({ session, caller }: Fetch): boolean => session.isClosed || caller.isClosed

const isIdle = ({ pulls }: Fetch, { key, partition }: Target): boolean => partition.failure === undefined && pulls.mayStart(key)

const taskOf = ({ caller }: Fetch, { key, partition }: Target, run: PullTask<PulledRecords>['run']): PullTask<PulledRecords> => ({
  key,
  run,
  onFailure(error) {
    partition.failure = refusalOf(error, caller)
  },
})

/** Keeps the order of the targets. An isolated partition has a round to itself, and so has a slow one, to leave others the limits. */
function roundsOf({ limits, pulls }: Fetch, targets: readonly OpenTarget[]): readonly (readonly OpenTarget[])[] {
  const sizeMax = Math.min(limits.recordsMax, ROUND_PARTITIONS_MAX)
  const rounds: OpenTarget[][] = []
  let shared: OpenTarget[] = []
  for (const target of targets)
    if (target.partition.isIsolated || pulls.isSlow(target.key)) rounds.push([target])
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
