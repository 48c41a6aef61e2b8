// SPDX-License-Identifier: Apache-2.0
// A subscription that replays the stored history of its topics and then continues live. It has its own consumer and cursors, and
// shares only the in-flight window with the rest of the session.
//
// An offset is the position of a message in the log of its topic: it rises within the topic, is never used twice, and has gaps, because a log is shared by
// many topics. After a split or a handover, offsets continue from the former log's end.

import { matches } from '#base/topic-filter'
import type { LogId, LogPosition, Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Subscription } from '#contract/record/session'
import { mergeSubscriptions, type Subscriber, type Target } from '../delivery/subscription-table.ts'
import type { LogSet } from '../directory/durable-logs.ts'
import { startPositionIn } from '../directory/matching-logs.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import { type ConsumedStore, Consumer, type ConsumerSink } from './consumer.ts'

export type ReplayStart =
  | { readonly kind: 'earliest' }
  | { readonly kind: 'latest' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'time'; readonly timeMs: number }

/**
 * Resolves the start position in each log, capped by `ends`, the log ends when the interest took effect. Memory logs have no history
 * and are omitted. A start follows its end while that is pending.
 */
export async function replayStarts(
  store: Pick<ShardStore, 'extent' | 'positionAt' | 'lineage'>,
  durableLogs: LogSet,
  filter: string,
  start: ReplayStart,
  ends: readonly LogPosition[],
): Promise<readonly LogPosition[]> {
  const durable = ends.filter(({ log }) => durableLogs.has(log))
  return await Promise.all(
    durable.map(async (end): Promise<LogPosition> => {
      const { log } = end
      const wanted = await wantedPosition(store, filter, start, log)
      const kept = Math.max(wanted, store.extent(log).first)
      if (end.isPending !== true) return { log, position: Math.min(kept, end.position) }
      return {
        log,
        get position() {
          return Math.min(kept, end.position)
        },
      }
    }),
  )
}

async function wantedPosition(
  store: Pick<ShardStore, 'positionAt' | 'lineage'>,
  filter: string,
  start: ReplayStart,
  log: LogId,
): Promise<Position> {
  switch (start.kind) {
    case 'earliest':
      return 0
    case 'latest':
      return Number.POSITIVE_INFINITY
    case 'offset':
      return store.lineage.boundaries.positionOf(log, start.offset)
    case 'time':
      return await store.positionAt(log, start.timeMs, filter)
  }
}

/** The session that a replay belongs to. */
export interface ReplaySession {
  readonly uid: number
  /** Sends a record. Returns false under backpressure; the record is offered again after `resume`. */
  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean
  creditBytes(): number
  readonly credit: number
  missed(log: LogId, from: Position, to: Position, lost: Loss): void
  /** The first record still queued for the subscriber in the fan-out scheduler, if any. */
  queuedFrom(log: LogId, subscriber: Subscriber): Position | undefined
  failed(error: unknown): void
  /** The cursor of a replay has advanced. */
  advanced(log: LogId): void
}

export class Replay implements Subscriber, ConsumerSink {
  readonly storesQos0 = true
  readonly deliversAllStored = true
  readonly showsOffsets = true
  readonly #session: ReplaySession
  readonly #durableLogs: LogSet
  readonly #consumer: Consumer
  #subscription: Subscription
  #filters: readonly string[]
  /** Targets for stored messages, which carry an offset, and for transient ones. */
  #stored: Target
  #transient: Target

  /** `starts` holds the position in each durable log. Reading starts with `resume`. */
  constructor(
    store: ConsumedStore,
    durableLogs: LogSet,
    session: ReplaySession,
    subscription: Subscription,
    starts: readonly LogPosition[],
  ) {
    this.#session = session
    this.#durableLogs = durableLogs
    this.#subscription = subscription
    this.#filters = [subscription.filter]
    this.#transient = mergeSubscriptions(this, [subscription])
    this.#stored = withOffset(this.#transient)
    this.#consumer = new Consumer(store, this)
    for (const { log, position } of starts) this.#consumer.restore(log, position, position)
  }

  get uid(): number {
    return this.#session.uid
  }

  get subscription(): Subscription {
    return this.#subscription
  }

  /** Applies new options after a resubscribe, keeping the position. */
  update(subscription: Subscription): void {
    this.#subscription = subscription
    this.#transient = mergeSubscriptions(this, [subscription])
    this.#stored = withOffset(this.#transient)
  }

  deliver(_target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    this.#consumer.live(this.#targetIn(log), log, batch, cursor)
  }

  skipped(log: LogId, from: Position): void {
    this.#consumer.skipped(log, from)
  }

  resume(): void {
    this.#consumer.resume()
  }

  close(): void {
    this.#consumer.close()
  }

  /** The position in a durable log; undefined if the log is not tracked. */
  positionIn(log: LogId): Position | undefined {
    return this.#consumer.isTracking(log) ? this.#consumer.position(log) : undefined
  }

  // ---- ConsumerSink

  filters(): readonly string[] {
    return this.#filters
  }

  startIn(log: LogId): Position {
    return startPositionIn(this.#subscription.since, log)
  }

  targetFor(topic: string, log: LogId, position = Number.POSITIVE_INFINITY): Target | undefined {
    return position >= this.startIn(log) && matches(this.#subscription.filter, topic) ? this.#targetIn(log) : undefined
  }

  offer(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    if (!this.#session.offer(target, log, batch, cursor)) return false
    this.#session.advanced(log)
    return true
  }

  queuedFrom(log: LogId): Position | undefined {
    return this.#session.queuedFrom(log, this)
  }

  creditBytes(): number {
    return this.#session.creditBytes()
  }

  get credit(): number {
    return this.#session.credit
  }

  missed(log: LogId, from: Position, to: Position, lost: Loss): void {
    this.#session.missed(log, from, to, lost)
  }

  failed(error: unknown): void {
    this.#session.failed(error)
  }

  /** Also called when none of the records read matched. */
  advanced(log: LogId): void {
    this.#session.advanced(log)
  }

  #targetIn(log: LogId): Target {
    return this.#durableLogs.has(log) ? this.#stored : this.#transient
  }
}

const withOffset = (target: Target): Target => ({
  ...target,
  offsets: true,
  own: target.own === undefined ? undefined : { ...target.own, offsets: true },
})
