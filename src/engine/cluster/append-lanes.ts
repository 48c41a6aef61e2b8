// SPDX-License-Identifier: Apache-2.0
// Brings the batches of this node to the leaders of their logs, here or on other nodes, and to the next leader when one is gone.
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { AppendNumber, Fence, NumberedOutcome } from '../log/append/append-number.ts'
import { AppendLane, type LeaderAnswer } from './append-lane.ts'
import { AppendStream } from './append-stream.ts'
import type { Fences } from './fences.ts'

/** Stands for the leader of a log that has none. */
export const NOBODY: NodeId = 0

/** Between two looks at who leads the logs in which something waits. */
const LOOK_MS = 20
/** A leader that hands over is followed within milliseconds: a lane that it has refused looks for the next one after 1, 2, 4, 8 and 16 ms. */
const FIRST_RETRY_MS = 1
/** A log without a leader for so long refuses what waits for it: publishers must not wait for ever. */
const PATIENCE_MS = 10_000
/** A log knows the sequence of a will for so long, and refuses by it what is late. */
const WILL_KNOWN_MS = 60_000

/** The replica that this node has of a log. */
export interface ReplicaHere {
  appendNumbered(number: AppendNumber, batch: RecordBatch, done: (outcome: NumberedOutcome) => void): void
  /** Rejects with notLeader where the log is not led. */
  fence(fences: readonly Fence[]): Promise<void>
}

export interface AppendLanesOptions {
  readonly node: NodeId
  readonly fences: Pick<Fences, 'boot' | 'areTakenBy' | 'hand'>
  /** Who leads a log, as far as it is known here. */
  readonly leaderOf: (log: LogId) => NodeId
  readonly replicaOf: (log: LogId) => Pick<ReplicaHere, 'appendNumbered'>
  /** Calls `done` when the other nodes have the messages of these topics that were passed to them, or are not waited for any longer. */
  readonly whenPassed: (topics: readonly string[], done: () => void) => void
}

interface Route {
  readonly lane: AppendLane
  leader: NodeId
  /** The lane is held until the log has taken the fences. */
  lacksFences: boolean
  /** When the last batch came that may have a will. */
  sequenceAtMs: number
  /** Until the next early look; from LOOK_MS on there is none. Begins anew when a batch is stored. */
  retryMs: number
  retry: Timer | undefined
}

export class AppendLanes {
  readonly #client: RpcClient
  readonly #clock: Clock
  readonly #options: AppendLanesOptions
  readonly #routes = new Map<LogId, Route>()
  /** Those in which something waits, or whose log lacks fences. */
  readonly #busy = new Map<LogId, Route>()
  readonly #streams = new Map<NodeId, AppendStream>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(client: RpcClient, clock: Clock, options: AppendLanesOptions) {
    this.#client = client
    this.#clock = clock
    this.#options = options
  }

  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    if (this.#isStopped) {
      queueMicrotask(() => done({ kind: 'rejected', reason: 'stopping' }))
      return
    }
    const route = this.#routes.get(log) ?? this.#newRoute(log)
    const wasEmpty = route.lane.isEmpty
    const nowMs = this.#clock.monotonic()
    // Every will has a sequence. Like a retained value, it must not be followed by what a fenced broker has taken earlier.
    if (batch.hasSequences) route.sequenceAtMs = nowMs
    const isHeld = (batch.hasSequences || batch.hasRetained) && this.#holdForFences(log, route)
    if (batch.followsPassed) this.#options.whenPassed(batch.topics, route.lane.appendDeferred(batch, done, nowMs))
    else route.lane.append(batch, done, nowMs)
    if (wasEmpty || isHeld) this.#attend(log, route)
  }

  /** More brokers are fenced. A will that a takeover has published may be older than the fence: its log gets the fence before it forgets the will. */
  fenced(): void {
    if (this.#isStopped) return
    const sinceMs = this.#clock.monotonic() - WILL_KNOWN_MS
    for (const [log, route] of this.#routes) if (route.sequenceAtMs >= sinceMs && this.#holdForFences(log, route)) this.#attend(log, route)
  }

  /** The log is gone, and all that was in it. */
  remove(log: LogId): void {
    const route = this.#routes.get(log)
    this.#routes.delete(log)
    this.#busy.delete(log)
    route?.retry?.cancel()
    route?.lane.giveUp(Number.POSITIVE_INFINITY, 'removed')
  }

  /** Gives up all that waits. */
  abandon(reason: 'busy' | 'stopping'): void {
    for (const { lane } of this.#busy.values()) lane.giveUp(Number.POSITIVE_INFINITY, reason)
  }

  /** What waits is given up, unless a leader tells first what became of it. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    for (const { retry } of this.#routes.values()) retry?.cancel()
    this.abandon('stopping')
    for (const stream of this.#streams.values()) stream.close()
  }

  /** False when the log has them already. */
  #holdForFences(log: LogId, route: Route): boolean {
    if (this.#options.fences.areTakenBy(log)) return false
    route.lacksFences = true
    route.lane.hold()
    return true
  }

  #attend(log: LogId, route: Route): void {
    this.#busy.set(log, route)
    this.#direct(log, route)
    this.#timer ??= this.#clock.after(LOOK_MS, this.#look)
  }

  readonly #look = (): void => {
    const tooOldMs = this.#clock.monotonic() - PATIENCE_MS
    for (const [log, route] of this.#busy) {
      route.lane.giveUp(tooOldMs, 'busy')
      if (route.lane.isEmpty && !route.lacksFences) this.#busy.delete(log)
      else this.#direct(log, route)
    }
    this.#timer = this.#busy.size === 0 || this.#isStopped ? undefined : this.#clock.after(LOOK_MS, this.#look)
  }

  /** Sends what is unanswered to the leader that there is now, unless it has it already. */
  #direct(log: LogId, route: Route): void {
    const { leaderOf, fences } = this.#options
    const leader = leaderOf(log)
    if (leader === route.leader && !route.lane.isHeld) return
    route.leader = leader
    route.lacksFences &&= !fences.areTakenBy(log)
    if (leader === NOBODY) {
      route.lane.hold()
      this.#retrySoon(log, route)
    } else if (route.lacksFences) fences.hand(log, leader, () => this.#directAgain(log, route))
    else route.lane.begin()
  }

  #directAgain(log: LogId, route: Route): void {
    if (!route.lane.isEmpty) this.#direct(log, route)
  }

  #retrySoon(log: LogId, route: Route): void {
    if (route.retry !== undefined || route.retryMs >= LOOK_MS || route.lane.isEmpty || this.#isStopped) return
    route.retry = this.#clock.after(route.retryMs, () => {
      route.retry = undefined
      this.#directAgain(log, route)
    })
    route.retryMs *= 2
  }

  #newRoute(log: LogId): Route {
    const { node, fences, replicaOf } = this.#options
    const boot = (): number => fences.boot
    const lane: AppendLane = new AppendLane(log, boot, (_log, number, batch, answerLane) => {
      const { leader } = route
      const answer = (given: LeaderAnswer): void => {
        answerLane(given)
        if (given.kind === 'appended') route.retryMs = FIRST_RETRY_MS
        if (lane.isHeld) this.#retrySoon(log, route)
      }
      if (leader === node) replicaOf(log).appendNumbered({ node, ...number }, batch, answer)
      else this.#streamTo(leader).append(log, number, batch, answer)
    })
    const route: Route = {
      lane,
      leader: NOBODY,
      lacksFences: false,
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
