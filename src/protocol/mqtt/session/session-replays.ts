// SPDX-License-Identifier: Apache-2.0
// A session's subscriptions that replay history (D8). Unlike others, each has its own log positions, which are saved with the
// session's cursors.
import { LazyMap } from '#base/collection/lazy-map'
import type { LogId, LogPosition, Position } from '#contract/client/engine-client'
import type { Cursor, ReplayPosition, Subscription } from '#contract/record/session'
import { type DeliveryGrant, Replay, type ReplaySession, startPositionIn } from '#messaging'
import type { MqttContext } from '../context.ts'

/** The session, as far as its replays need it. */
interface ReplayOwner extends ReplaySession {
  readonly context: Pick<MqttContext, 'store' | 'reads' | 'durableLogs' | 'table' | 'fanOut' | 'changes'>
}

const NO_POSITIONS: ReadonlyMap<LogId, Position> = new Map()

export class SessionReplays {
  readonly #session: ReplayOwner
  readonly #byFilter = new LazyMap<string, Replay>()
  /** `resume` was called since the current pass started. */
  #hasCapacity = false
  #isResuming = false

  constructor(session: ReplayOwner) {
    this.#session = session
  }

  get size(): number {
    return this.#byFilter.size
  }

  subscriptions(): readonly Subscription[] {
    return [...this.#byFilter.values()].map(({ subscription }) => subscription)
  }

  get(filter: string): Subscription | undefined {
    return this.#byFilter.get(filter)?.subscription
  }

  has(filter: string): boolean {
    return this.#byFilter.has(filter)
  }

  /**
   * Starts a replay, replacing any with the same filter. Its interest must already be registered. `logs` are the logs that it matches
   * now.
   */
  start(subscription: Subscription, logs: readonly LogId[]): void {
    this.stop(subscription.filter)
    this.#add(subscription, logs, NO_POSITIONS)
    // Overwrite the stored positions of an earlier replay.
    for (const log of logs) this.#session.advanced(log)
  }

  /** Changes the options of a running replay, and drops the duplicate interest registration. */
  update(subscription: Subscription): void {
    const { context } = this.#session
    const replay = this.#byFilter.get(subscription.filter)
    context.store.deregister(subscription.filter)
    if (replay === undefined) return
    replay.update(subscription)
    context.table.add(replay, subscription)
  }

  /** Resumes a replay from stored cursors. `logs` are the logs that it matches now. */
  restore(subscription: Subscription, cursors: readonly Cursor[], logs: readonly LogId[]): void {
    const reached = new Map<LogId, Position>()
    for (const { log, replays = [] } of cursors)
      for (const stored of replays) if (stored.filter === subscription.filter) reached.set(log, stored.next)
    this.#add(subscription, logs, reached)
  }

  /** False when there is none of this filter. */
  stop(filter: string): boolean {
    const replay = this.#byFilter.get(filter)
    if (replay === undefined) return false
    const { context } = this.#session
    this.#byFilter.delete(filter)
    replay.close()
    context.fanOut.leave(replay)
    context.table.remove(replay, filter)
    context.store.deregister(filter)
    return true
  }

  /** Resumes all replays, in time slices since each starts reading at once. */
  resume(): void {
    if (this.#byFilter.size === 0) return
    this.#hasCapacity = true
    if (!this.#isResuming) void this.#resumeAll()
  }

  async #resumeAll(): Promise<void> {
    this.#isResuming = true
    while (this.#hasCapacity) {
      this.#hasCapacity = false
      await this.#session.context.changes.each(this.#byFilter.values(), (replay) => replay.resume())
    }
    this.#isResuming = false
  }

  /** Stops delivery. Positions stay readable for the final save. */
  close(): void {
    const { context } = this.#session
    for (const [filter, replay] of this.#byFilter) {
      replay.close()
      context.fanOut.leave(replay)
      context.table.remove(replay, filter)
      context.store.deregister(filter)
    }
  }

  /** The claim of the first replay that matches. */
  claim(topic: string, log: LogId): DeliveryGrant | undefined {
    for (const replay of this.#byFilter.values()) {
      const claim = replay.targetFor(topic, log)
      if (claim !== undefined) return claim
    }
    return undefined
  }

  /** The position of each replay in a durable log. */
  positionsIn(log: LogId): readonly ReplayPosition[] {
    const positions: ReplayPosition[] = []
    for (const [filter, replay] of this.#byFilter) {
      const next = replay.positionIn(log)
      if (next !== undefined) positions.push({ filter, next })
    }
    return positions
  }

  /** In each log, a replay starts at its stored position, or else where its subscription starts. */
  #add(subscription: Subscription, logs: readonly LogId[], reached: ReadonlyMap<LogId, Position>): void {
    const { context } = this.#session
    const starts = logs
      .filter((log) => context.durableLogs.has(log))
      .map((log): LogPosition => ({ log, position: reached.get(log) ?? startPositionIn(subscription.since, log) }))
    const replay = new Replay(context.reads, context.durableLogs, this.#session, subscription, starts)
    this.#byFilter.set(subscription.filter, replay)
    context.table.add(replay, subscription)
  }
}
