// SPDX-License-Identifier: Apache-2.0
// Fetch: reads the requested partitions and long-polls until the minimum size is reached. FetchSessions expands incremental
// requests first, so every request here is a full fetch.

import { SLICE_ITEMS } from '#base/async/slicer'
import type { Clock } from '#base/port/clock'
import type { Memory } from '#base/port/memory'
import type { Counter, Metrics } from '#base/port/metrics'
import type { PartitionClient } from '#contract/client/partition-client'
import { fetchRouter, type RackedBrokers } from '../cluster/racks.ts'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { Call, Caller } from '../service.ts'
import type { LeaderEpochs } from '../topic/leader-epochs.ts'
import type { KafkaTopics } from '../topic/topic.ts'
import { ViewGrowthNotifier } from '../topic/view/view-growth-notifier.ts'
import { type BrokerLossNotifier, KAFKAJS_VERSION } from './broker-loss-notifier.ts'
import type { DelayedFetches } from './delayed-fetches.ts'
import { awaitDeliveries, mustAwaitDeliveries } from './delivery-wait.ts'
import { type FETCH, FETCH_BY_ID_FROM, NO_REPLICA, READ_COMMITTED } from './fetch-api.ts'
import { PartitionFetch, type PartitionReadDeps, type ResponseBudget } from './partition-fetch.ts'
import type { PartitionLookup } from './partition-lookup.ts'
import { codeOfFailure } from './read-failure.ts'

type Request = RequestOf<typeof FETCH>
type Response = ResponseOf<typeof FETCH>
type Result = Response['topics'][number]['partitions'][number]

export interface FetchDeps extends PartitionReadDeps {
  readonly clock: Clock
  readonly metrics: Metrics
  readonly memory: Pick<Memory, 'noteBulk'>
  readonly topics: Pick<KafkaTopics, 'logOf' | 'byId'>
  readonly brokers: { withListener(name: string): RackedBrokers }
  readonly partitions: Pick<PartitionClient, 'replicaSetOf'>
  readonly lookup: PartitionLookup
  readonly epochs: Pick<LeaderEpochs, 'check'>
  readonly waiters: DelayedFetches
  readonly losses: Pick<BrokerLossNotifier, 'shouldNotify'>
}

export const WAIT_MS_MAX = 60_000
/** kafkajs cannot heartbeat, join or leave while a fetch is pending, so its default wait is cut to that of other clients (D-883). */
const KAFKAJS_WAIT_MS = { asked: 5_000, given: 500 } as const
/**
 * The Java consumer's `close()` blocks on a final empty fetch, which is answered at once. Other empty fetches wait as requested, or
 * idle clients would busy-loop.
 */
const CLOSING_FETCH = { sessionEpoch: -1, fromVersion: 13 } as const
/** Memory budget for all responses being assembled. Finished responses are bounded by their connections. */
const HELD_BYTES_MAX = 128 * 1024 * 1024
/** A response is limited to `max` and to a share of the free budget, but may always hold `min` bytes or one batch. */
const RESPONSE_BYTES = { min: 64 * 1024, max: 16 * 1024 * 1024, shareOfFree: 0.25 } as const
const CONCURRENT_READS_MAX = 16
/** Earlier versions lack KAFKA_STORAGE_ERROR. */
const STORAGE_ERROR_FROM = 6

export class FetchService {
  readonly #deps: FetchDeps
  /** Per connection, the partition that did not fit in the last response and is read first next time. */
  readonly #starved = new WeakMap<Caller, { readonly topicId: string; readonly index: number }>()
  readonly #growth: ViewGrowthNotifier<Caller>
  readonly #messages: Counter
  readonly #bytes: Counter
  /** Bytes used or reserved by responses being assembled. */
  #heldBytes = 0
  #waiting = 0

  constructor(deps: FetchDeps) {
    const { metrics } = deps
    this.#deps = deps
    this.#growth = new ViewGrowthNotifier(deps.clock)
    this.#messages = metrics.counter('robustmq_kafka_messages_sent_total', 'Messages in the batches that were sent to Kafka consumers.')
    this.#bytes = metrics.counter('robustmq_kafka_record_bytes_sent_total', 'Bytes of the batches that were sent to Kafka consumers.')
    metrics.gauge('robustmq_kafka_fetches_waiting', 'Fetches of Kafka consumers that wait for messages.', () => this.#waiting)
  }

  async answer(request: Request, call: Call): Promise<Response> {
    const { clock, lookup, epochs } = this.#deps
    const untilMs = clock.monotonic() + waitMsOf(request, call)
    if (mustAwaitDeliveries(call.caller) && !(await awaitDeliveries(call.caller))) return { topics: [], throttleMs: 0 }
    const options = { caller: call.caller, isReadCommitted: request.isolation === READ_COMMITTED }
    const byTopic = await lookup.find<Request['topics'][number]['partitions'][number], PartitionFetch | Result>(
      request.topics,
      call.caller,
      (topic, wanted) => {
        // The error makes the client refresh its metadata.
        if (this.#growth.shouldNotify(call.caller, topic)) return failed(KAFKA_ERROR.notLeaderOrFollower, wanted)
        const error = epochs.check(wanted.leaderEpoch, call.caller)
        return error === undefined ? new PartitionFetch(this.#deps, topic, wanted, options) : failed(error, wanted)
      },
      failed,
    )
    const all = byTopic.flat()
    const fetches = all.filter((one) => one instanceof PartitionFetch)
    const isRedirected = this.#route(fetches, request, call)
    this.#reportBrokerLoss(fetches, call)
    const { scope } = call.caller
    const budget: ResponseBudget = { takenBytes: 0, bytesMax: 0 }
    try {
      await this.#refresh(fetches, call.caller)
      await this.#catchUp(fetches, call.caller)
      const bytesMax = Math.min(
        request.bytesMax,
        call.quota?.fetchBytesMax ?? request.bytesMax,
        scope?.deliveryBytesMax ?? request.bytesMax,
      )
      // Errors and redirections are returned without waiting.
      await this.#gather(
        fetches,
        budget,
        { ...request, bytesMax, bytesMin: fetches.length < all.length || isRedirected ? 0 : request.bytesMin },
        call,
        untilMs,
      )
      const topics: Response['topics'][number][] = []
      let answered = 0
      for (const [at, { name, id }] of request.topics.entries()) {
        const partitions: Result[] = []
        for (const one of byTopic[at] ?? []) {
          if (++answered % SLICE_ITEMS === 0) await this.#deps.share.enter()
          partitions.push(one instanceof PartitionFetch ? await this.#resultOf(one, call) : one)
        }
        topics.push({ name, id, partitions })
      }
      return { topics, throttleMs: call.caller.throttle(scope?.deliveryWaitMs ?? 0) }
    } finally {
      this.#heldBytes -= budget.takenBytes
      this.#deps.memory.noteBulk?.(budget.takenBytes)
    }
  }

  /** Counts records for a consumer of any kind. */
  readonly onSent = (caller: Caller, messages: number, bytes: number): void => {
    if (caller.scope?.sent(messages, bytes) === true) caller.throttle(caller.scope.deliveryWaitMs)
    this.#messages.add(messages)
    this.#bytes.add(bytes)
  }

  /** Directs a consumer that names its zone to the right broker. Returns whether a partition is redirected. */
  #route(fetches: readonly PartitionFetch[], { rack }: Request, { caller, clientId }: Call): boolean {
    const routeOf = fetchRouter(this.#deps.brokers.withListener(caller.listener), rack, clientId)
    if (routeOf === undefined) return false
    for (const fetch of fetches) {
      const { log } = fetch
      const route = log === undefined ? 'here' : routeOf(this.#deps.partitions.replicaSetOf(log), log)
      if (route === 'lagging') fetch.error = KAFKA_ERROR.notLeaderOrFollower
      else if (route !== 'here') fetch.preferredReplica = route.replica
    }
    return fetches.some(({ preferredReplica }) => preferredReplica !== undefined)
  }

  #reportBrokerLoss(fetches: readonly PartitionFetch[], call: Call): void {
    if (fetches.length > 0 && this.#deps.losses.shouldNotify(call))
      for (const fetch of fetches) fetch.error = KAFKA_ERROR.notLeaderOrFollower
  }

  /** Learns the offsets of the shared partitions that other nodes host. Undefined if they are current. */
  #refresh(fetches: readonly PartitionFetch[], caller: Caller): Promise<unknown> | undefined {
    let stale: Map<Promise<void>, PartitionFetch[]> | undefined
    for (const fetch of fetches) {
      const refreshing = this.#deps.ends.refresh(fetch)
      if (refreshing === undefined) continue
      stale ??= new Map()
      if (stale.get(refreshing)?.push(fetch) === undefined) stale.set(refreshing, [fetch])
    }
    const fail = (waiting: readonly PartitionFetch[], error: KafkaError): void => {
      for (const fetch of waiting) fetch.error = error
    }
    return (
      stale &&
      Promise.all(Array.from(stale, ([one, waiting]) => one.catch((error: unknown) => fail(waiting, codeOfFailure(error, caller)))))
    )
  }

  /** An offset beyond the end may come from a node that is ahead of this one. */
  async #catchUp(fetches: readonly PartitionFetch[], caller: Caller): Promise<void> {
    const ahead = fetches.filter(({ isBeyondEnd, error }) => isBeyondEnd && error === KAFKA_ERROR.none)
    if (ahead.length === 0) return
    const failures = await this.#deps.ends.catchUpEach(ahead, caller)
    for (const fetch of ahead) if (fetch.isBeyondEnd) fetch.error = failures.get(fetch) ?? KAFKA_ERROR.offsetOutOfRange
  }

  async #gather(fetches: readonly PartitionFetch[], budget: ResponseBudget, request: Request, call: Call, untilMs: number): Promise<void> {
    const { caller } = call
    const starved = this.#starved.get(caller)
    const first = Math.max(
      0,
      fetches.findIndex(({ topic, index }) => topic.id === starved?.topicId && index === starved.index),
    )
    const rotated = [...fetches.slice(first), ...fetches.slice(0, first)]
    for (let hasWaited = false; ; hasWaited = true) {
      if (hasWaited) this.#revalidate(fetches, call)
      if (hasWaited) await this.#refresh(fetches, caller)
      await this.#readAll(rotated, budget, request.bytesMax, caller, untilMs)
      const isFull = budget.takenBytes > 0 && (budget.takenBytes >= budget.bytesMax || fetches.every((fetch) => fetch.isFull))
      const isEnough = isFull || budget.takenBytes >= request.bytesMin || fetches.some((fetch) => errorOf(fetch) !== KAFKA_ERROR.none)
      if (isEnough || caller.isClosed || this.#deps.clock.monotonic() >= untilMs) break
      if (!fetches.some(({ isBehind }) => isBehind)) await this.#wait(fetches, caller, untilMs)
    }
    const next = rotated.find(({ isFull, bytes }) => isFull && bytes === 0)
    if (next === undefined) this.#starved.delete(caller)
    else this.#starved.set(caller, { topicId: next.topic.id, index: next.index })
  }

  async #readAll(
    fetches: readonly PartitionFetch[],
    budget: ResponseBudget,
    bytesMax: number,
    caller: Caller,
    untilMs: number,
  ): Promise<void> {
    const before = budget.takenBytes
    const share = RESPONSE_BYTES.shareOfFree * (HELD_BYTES_MAX - this.#heldBytes)
    budget.bytesMax = Math.min(bytesMax, RESPONSE_BYTES.max, Math.max(RESPONSE_BYTES.min, Math.floor(share)))
    const reserved = Math.max(0, budget.bytesMax - before)
    this.#heldBytes += reserved
    const due = fetches.filter((fetch) => fetch.error === KAFKA_ERROR.none && (fetch.isBehind || fetch.isBeforeFirst))
    for (let at = 0; at < due.length && !caller.isClosed; ) {
      const round = nextRound(due.slice(at, at + CONCURRENT_READS_MAX), budget)
      await Promise.all(round.map((fetch) => readPartition(fetch, budget, caller, untilMs)))
      at += round.length
    }
    this.#heldBytes += budget.takenBytes - before - reserved
  }

  /** Waits until a log grows, a topic or broker disappears, the deadline passes or the connection closes. */
  async #wait(fetches: readonly PartitionFetch[], caller: Caller, untilMs: number): Promise<void> {
    const { clock, waiters } = this.#deps
    let stop = (): void => {}
    this.#waiting++
    await new Promise<void>((wake) => {
      const timer = clock.after(Math.ceil(untilMs - clock.monotonic()), wake)
      const awaited = fetches.filter(({ isFull }) => !isFull)
      const leave = waiters.add(awaited, wake)
      const forget = caller.whenClosed(wake)
      stop = () => {
        timer.cancel()
        leave()
        forget()
      }
    })
    stop()
    this.#waiting--
  }

  /** Topics, permissions, live brokers and the node's status may have changed during the wait. */
  #revalidate(fetches: readonly PartitionFetch[], call: Call): void {
    const { caller, version } = call
    const gone = version >= FETCH_BY_ID_FROM ? KAFKA_ERROR.unknownTopicId : KAFKA_ERROR.unknownTopicOrPartition
    let before: PartitionFetch | undefined
    for (const fetch of fetches) {
      const { id, name, filter } = fetch.topic
      if (before?.topic === fetch.topic) fetch.error = before.error
      else if (this.#deps.lookup.isCutOff) fetch.error = KAFKA_ERROR.notLeaderOrFollower
      else if (this.#deps.topics.byId(id) === undefined) fetch.error = gone
      else if (!caller.permissions.may('read', 'topic', name, filter)) fetch.error = KAFKA_ERROR.topicAuthorizationFailed
      before = fetch
    }
    this.#reportBrokerLoss(fetches, call)
  }

  async #resultOf(fetch: PartitionFetch, { caller, version }: Call): Promise<Result> {
    const { index } = fetch
    const error = errorOf(fetch)
    const ends = error !== KAFKA_ERROR.none ? error : await fetch.ends().catch((failure: unknown) => codeOfFailure(failure, caller))
    if (typeof ends === 'number') {
      const isUnknownCode = ends === KAFKA_ERROR.storageError && version < STORAGE_ERROR_FROM
      return { index, error: isUnknownCode ? KAFKA_ERROR.notLeaderOrFollower : ends, records: [] }
    }
    this.onSent(caller, fetch.messages, fetch.bytes)
    const { first, stableEnd, end } = ends
    return {
      index,
      error: KAFKA_ERROR.none,
      highWatermark: end,
      lastStableOffset: stableEnd,
      firstOffset: first,
      aborted: fetch.aborted(),
      preferredReplica: fetch.preferredReplica ?? NO_REPLICA,
      records: fetch.pieces(),
    }
  }
}

/** A former home knows nothing about a partition, so its OFFSET_OUT_OF_RANGE would reset a consumer for no reason. */
const errorOf = (fetch: PartitionFetch): KafkaError => (fetch.hasLostHome ? KAFKA_ERROR.notLeaderOrFollower : fetch.error)

const failed = (error: KafkaError, { index }: { readonly index: number }): Result => ({ index, error, records: [] })

/**
 * The leading partitions that can be read concurrently, which saves round trips to their hosts. They must not compete: their limits fit
 * in the budget together, and the first batch, which may exceed all limits, is already taken. Views are converted one at a time.
 */
function nextRound(fetches: readonly PartitionFetch[], { takenBytes, bytesMax }: ResponseBudget): readonly PartitionFetch[] {
  let count = 0
  let freeBytes = bytesMax - takenBytes
  for (const fetch of fetches) {
    freeBytes -= Math.max(0, fetch.freeBytes)
    if (takenBytes === 0 || freeBytes < 0 || fetch.topic.filter !== undefined) break
    count++
  }
  return fetches.slice(0, Math.max(1, count))
}

async function readPartition(fetch: PartitionFetch, budget: ResponseBudget, caller: Caller, untilMs: number): Promise<void> {
  try {
    if (!fetch.isBeforeFirst) await fetch.read(budget, untilMs)
    if (fetch.bytes === 0 && fetch.isBeforeFirst) fetch.error = KAFKA_ERROR.offsetOutOfRange
    else if (fetch.isBeforeFirst) fetch.isFull = true
  } catch (error) {
    fetch.error = codeOfFailure(error, caller)
  }
}

function waitMsOf({ waitMsMax, bytesMin, topics, sessionEpoch }: Request, { version }: Call): number {
  if (topics.length === 0 && sessionEpoch === CLOSING_FETCH.sessionEpoch && version >= CLOSING_FETCH.fromVersion) return 0
  const isDefaultOfKafkajs = version === KAFKAJS_VERSION && waitMsMax === KAFKAJS_WAIT_MS.asked && bytesMin === 1
  return isDefaultOfKafkajs ? KAFKAJS_WAIT_MS.given : Math.min(waitMsMax, WAIT_MS_MAX)
}
