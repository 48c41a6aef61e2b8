// SPDX-License-Identifier: Apache-2.0
// Routes this node's batches to the local or remote leader of each log, and fails over when a leader changes.

import { poll } from '#base/async/poller'
import { STOP_PATIENCE_MS } from '#base/component'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { type AppendNumber, type Fence, NOT_LEADER, type NumberedOutcome } from '../log/append/append-number.ts'
import { AppendLane, type LaneWriter, type LeaderReply } from './append-lane.ts'
import { AppendStream } from './append-stream.ts'
import type { Fences } from './fences.ts'

export const NO_LEADER: NodeId = 0

/** How often logs with pending batches are checked for a new leader, once one of them is held or late. */
const POLL_MS = 20
/** The poll interval while all batches commit promptly. It equals the Raft tick, so the two share a timer. */
const CALM_POLL_MS = 100
/** Leadership transfers take milliseconds, so a refused lane retries after 1, 2, 4, 8 and 16 ms. */
const FIRST_RETRY_MS = 1
/** Pending batches fail after this long without a leader that accepts them, so that publishers never wait forever. */
const NO_LEADER_TIMEOUT_MS = 10_000
/** A leader that has accepted a batch gets longer: its disk may be slow, and a publisher's retry would be a duplicate. */
const COMMIT_TIMEOUT_MS = 60_000
/** How long a log remembers a will message's sequence, by which it rejects late messages. */
const WILL_SEQUENCE_TTL_MS = 60_000

export interface LocalReplica {
  appendNumbered(number: AppendNumber, batch: RecordBatch, done: (outcome: NumberedOutcome) => void): void
  /** Rejects with notLeader on a follower. */
  fence(fences: readonly Fence[]): Promise<void>
}

export interface AppendLanesOptions {
  readonly node: NodeId
  readonly fences: LaneWriter & Pick<Fences, 'areAcceptedBy' | 'sendTo'>
  /** The last known leader of a log. */
  readonly leaderOf: (log: LogId) => NodeId
  /** Called while batches wait because the known leader is missing or has refused them. */
  readonly onLeaderNeeded?: (log: LogId) => void
  readonly isShuttingDown?: () => boolean
  readonly replicaOf: (log: LogId) => Pick<LocalReplica, 'appendNumbered'> | undefined
  /** Calls `done` when other nodes have committed the forwarded messages of these topics, or the wait times out. */
  readonly whenForwarded: (topics: readonly string[], done: () => void, log: LogId) => void
}

interface Route {
  readonly lane: AppendLane
  leader: NodeId
  /** The lane is held until the log has taken the fences. */
  lacksFences: boolean
  /** When the pending batches were first found without a leader that accepts them. Reset by a successful append. */
  refusedAtMs: number | undefined
  /** Time of the last batch that may contain a will message. */
  sequenceAtMs: number
  /** Delay of the next fast retry; polling takes over at POLL_MS. Reset by a successful append. */
  retryMs: number
  retry: Timer | undefined
}

export class AppendLanes {
  readonly #client: RpcClient
  readonly #clock: Clock
  readonly #options: AppendLanesOptions
  readonly #routes = new Map<LogId, Route>()
  /** Routes with pending batches or fences. */
  readonly #busy = new Map<LogId, Route>()
  readonly #streams = new Map<NodeId, AppendStream>()
  #timer: Timer | undefined
  #isCalm = true
  #isStopped = false
  /** The logs that have not answered in time during shutdown, whose further batches fail at once. */
  #silentLogs: Set<LogId> | undefined

  constructor(client: RpcClient, clock: Clock, options: AppendLanesOptions) {
    this.#client = client
    this.#clock = clock
    this.#options = options
  }

  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    if (this.#isStopped || this.#silentLogs?.has(log) === true) {
      queueMicrotask(() => done({ kind: 'rejected', reason: 'stopping' }))
      return
    }
    const route = this.#routes.get(log) ?? this.#newRoute(log)
    const wasEmpty = route.lane.isEmpty
    const nowMs = this.#clock.monotonic()
    // Every will message has a sequence.
    if (batch.hasSequences) route.sequenceAtMs = nowMs
    // No message may be followed by older ones of a fenced broker. Kafka's producers have sequence numbers for that.
    const isHeld = !batch.hasPacked && this.#holdForFences(log, route)
    if (batch.followsForwarded) this.#options.whenForwarded(batch.topics, route.lane.appendDeferred(batch, done, nowMs), log)
    else route.lane.append(batch, done, nowMs)
    if (wasEmpty || isHeld) this.#activate(log, route)
  }

  /**
   * Called when more brokers are fenced. A will published by a session takeover may predate the fence, so its log must get the fence
   * before it forgets the will.
   */
  fenced(): void {
    if (this.#isStopped) return
    const sinceMs = this.#clock.monotonic() - WILL_SEQUENCE_TTL_MS
    for (const [log, route] of this.#routes)
      if (route.sequenceAtMs >= sinceMs && this.#holdForFences(log, route)) this.#activate(log, route)
  }

  /** Rejects the pending batches of a removed log. */
  remove(log: LogId): void {
    const route = this.#routes.get(log)
    this.#routes.delete(log)
    this.#busy.delete(log)
    route?.retry?.cancel()
    route?.lane.abort('removed')
    for (const stream of this.#streams.values()) stream.forget(log)
  }

  /** Fails all pending batches. */
  abandon(reason: 'busy' | 'stopping', isAffected = (_log: LogId): boolean => true): void {
    for (const [log, { lane }] of this.#busy) if (isAffected(log)) lane.abort(reason)
  }

  /** Fails all pending batches and closes the streams. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    for (const { retry } of this.#routes.values()) retry?.cancel()
    this.abandon('stopping')
    for (const stream of this.#streams.values()) stream.close()
  }

  /** False if the log already has the fences. */
  #holdForFences(log: LogId, route: Route): boolean {
    if (this.#options.fences.areAcceptedBy(log)) return false
    route.lacksFences = true
    route.lane.hold()
    return true
  }

  #activate(log: LogId, route: Route): void {
    this.#busy.set(log, route)
    this.#dispatch(log, route)
    this.#schedulePoll(!route.lane.isHeld)
  }

  #schedulePoll(isCalm: boolean): void {
    if (this.#isStopped || (this.#timer !== undefined && (isCalm || !this.#isCalm))) return
    this.#timer?.cancel()
    this.#isCalm = isCalm
    this.#timer = isCalm ? poll(this.#clock, CALM_POLL_MS, this.#poll) : this.#clock.after(POLL_MS, this.#poll)
  }

  readonly #poll = (): void => {
    const nowMs = this.#clock.monotonic()
    this.#timer = undefined
    let isCalm = true
    for (const [log, route] of this.#busy) {
      if (this.#options.isShuttingDown?.() === true && route.lane.hasBatchBefore(nowMs - STOP_PATIENCE_MS)) {
        this.#silentLogs ??= new Set()
        this.#silentLogs.add(log)
        route.lane.abort('stopping')
      }
      isCalm &&= !route.lacksFences && !route.lane.hasBatchBefore(nowMs - (route.lane.isHeld ? 0 : CALM_POLL_MS))
      if (route.lane.isHeld) route.refusedAtMs ??= nowMs
      const lacksLeader = nowMs - (route.refusedAtMs ?? nowMs) >= NO_LEADER_TIMEOUT_MS
      route.lane.expire(nowMs - (lacksLeader ? NO_LEADER_TIMEOUT_MS : COMMIT_TIMEOUT_MS), nowMs)
      if (route.lane.isEmpty) route.refusedAtMs = undefined
      if (route.lane.isEmpty && !route.lacksFences) this.#busy.delete(log)
      else this.#dispatch(log, route)
    }
    if (this.#busy.size > 0) this.#schedulePoll(isCalm)
  }

  /** Sends unanswered batches to the current leader, unless it already has them. */
  #dispatch(log: LogId, route: Route): void {
    const { leaderOf, fences } = this.#options
    const leader = leaderOf(log)
    if (leader === route.leader && !route.lane.isHeld) return
    route.leader = leader
    route.lacksFences &&= !fences.areAcceptedBy(log)
    if (leader === NO_LEADER) {
      route.lane.hold()
      this.#retrySoon(log, route)
    } else if (route.lacksFences) fences.sendTo(log, leader, () => this.#redispatch(log, route))
    else route.lane.resume()
  }

  #redispatch(log: LogId, route: Route): void {
    if (!route.lane.isEmpty) this.#dispatch(log, route)
  }

  #retrySoon(log: LogId, route: Route): void {
    this.#options.onLeaderNeeded?.(log)
    this.#schedulePoll(false)
    if (route.retry !== undefined || route.retryMs >= POLL_MS || route.lane.isEmpty || this.#isStopped) return
    route.retry = this.#clock.after(route.retryMs, () => {
      route.retry = undefined
      this.#redispatch(log, route)
    })
    route.retryMs *= 2
  }

  #newRoute(log: LogId): Route {
    const { node, fences, replicaOf } = this.#options
    const lane: AppendLane = new AppendLane(log, fences, (_log, number, batch, answerLane) => {
      const { leader } = route
      const reply = (given: LeaderReply): void => {
        answerLane(given)
        if (given.kind === 'appended') {
          route.retryMs = FIRST_RETRY_MS
          route.refusedAtMs = undefined
        }
        if (lane.isHeld) this.#retrySoon(log, route)
      }
      const replica = leader === node ? replicaOf(log) : undefined
      if (replica !== undefined) replica.appendNumbered({ node, ...number }, batch, reply)
      else if (leader === node) queueMicrotask(() => reply(NOT_LEADER))
      else this.#streamTo(leader).append(log, number, batch, reply)
    })
    const route: Route = {
      lane,
      leader: NO_LEADER,
      lacksFences: false,
      refusedAtMs: undefined,
      sequenceAtMs: Number.NEGATIVE_INFINITY,
      retryMs: FIRST_RETRY_MS,
      retry: undefined,
    }
    this.#routes.set(log, route)
    return route
  }

  #streamTo(node: NodeId): AppendStream {
    let stream = this.#streams.get(node)
    if (stream === undefined) {
      stream = new AppendStream(this.#client, node, this.#clock)
      this.#streams.set(node, stream)
    }
    return stream
  }
}
