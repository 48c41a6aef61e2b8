// SPDX-License-Identifier: Apache-2.0
// Decides which of a session's cursors to save (D5): those that moved, and all with messages in flight, so that the send order across
// logs is saved as a whole. A log without a saved cursor starts where the subscriptions did.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Cursor, InFlight, Subscription } from '#contract/record/session'
import { type Consumer, DirtyLogs, type LogSet, type MatchingLogs, startPositionIn, type UnsavedCursors } from '#messaging'
import type { MqttContext } from '../context.ts'
import type { OutboundWindow } from '../window/outbound-window.ts'
import type { SessionReplays } from './session-replays.ts'
import type { SharedSubscriptions } from './shared-subscriptions.ts'

/** The session, as far as its cursors need it. */
interface CursorOwner {
  readonly context: Pick<MqttContext, 'store'>
  readonly resumableLogs: LogSet
  readonly persistent: boolean
  readonly consumer: Pick<Consumer, 'positions' | 'position' | 'seen' | 'restore' | 'track' | 'isTracking'>
  readonly outbound: Pick<OutboundWindow, 'entries'>
  readonly shared: Pick<SharedSubscriptions, 'stored'>
  readonly replays: Pick<SessionReplays, 'positionsIn'>
}

export class SessionCursors {
  readonly #owner: CursorOwner
  readonly #moved = new DirtyLogs()
  readonly #newestLog: LogId
  #isClosed = false

  /** `newestLog` is the last log that existed when the client connected. */
  constructor(owner: CursorOwner, newestLog: LogId = -1) {
    this.#owner = owner
    this.#newestLog = newestLog
  }

  /** Marks a log's cursor as changed. */
  mark(log: LogId): void {
    if (this.#owner.persistent) this.#moved.mark(log)
  }

  saved(mark: number): void {
    this.#moved.saved(mark)
  }

  /**
   * Call just before closing the consumer, which freezes its positions: the final save may come much later and must not skip newer
   * messages. That save includes all shared logs, because an untouched cursor there would eventually fall behind retention.
   */
  close(): void {
    const { context, consumer, outbound } = this.#owner
    this.#isClosed = true
    if (consumer.positions().length > 0) this.#trackLaterStripes()
    for (const log of this.#moved.logs()) consumer.track(log)
    for (const { log } of outbound.entries()) consumer.track(log)
    for (const { log } of consumer.positions()) if (context.store.describe(log)?.model === 'shared') this.#moved.mark(log)
  }

  /** Splits can add hundreds of stripes. Those that the connection found are tracked already if a subscription matches them. */
  #trackLaterStripes(): void {
    const { context, consumer } = this.#owner
    const firstAdded = context.store.lineage.initialCount
    for (const { id, replicas, index = 0 } of context.store.logs())
      if (replicas !== undefined && (index < firstAdded || id > this.#newestLog)) consumer.track(id)
  }

  unsaved(): UnsavedCursors {
    const { context, consumer, outbound, shared, replays, resumableLogs } = this.#owner
    const { store } = context
    const logs = new Set(this.#moved.logs())
    const inFlight = new Map<LogId, InFlight[]>()
    for (const { log, group, ...entry } of outbound.entries()) {
      const stored = group === undefined ? entry : shared.stored(entry, group)
      const ofLog = inFlight.get(log)
      if (ofLog === undefined) inFlight.set(log, [stored])
      else ofLog.push(stored)
      logs.add(log)
    }
    const cursors: Cursor[] = []
    for (const log of logs) {
      if (!resumableLogs.has(log) && !isGone(store, log)) continue
      if (this.#isClosed && !consumer.isTracking(log)) continue
      const positions = replays.positionsIn(log)
      const cursor = { log, next: consumer.position(log), seen: consumer.seen(log), inFlight: inFlight.get(log) ?? [] }
      cursors.push(positions.length === 0 ? cursor : { ...cursor, replays: positions })
    }
    return { cursors, mark: this.#moved.count }
  }

  /**
   * Restores stored cursors, in the turn in which the subscriptions go live. A log created while the session was offline is read from
   * its start. A single-topic log with no backlog needs no cursor. A deleted log is read once more, so that the loss is reported.
   */
  restore(cursors: readonly Cursor[], subscriptions: Iterable<Subscription>, concerned: MatchingLogs): void {
    const { context, consumer, resumableLogs } = this.#owner
    const { store } = context
    const saved = new Map(cursors.map((cursor) => [cursor.log, cursor]))
    for (const [log, begin] of startPositions(subscriptions, concerned)) {
      if (!resumableLogs.has(log)) continue
      const cursor = saved.get(log)
      const next = Math.max(cursor?.next ?? begin, begin)
      // In-flight messages must precede new ones. The cursor may also be ahead of this node's replica, and those records must not be
      // delivered again, and neither must those that still wait for live delivery.
      const { end, liveEnd } = store.extent(log)
      const needsCursor = next !== end || liveEnd !== undefined || (cursor?.inFlight.length ?? 0) > 0
      if (needsCursor || store.describe(log)?.model === 'shared') consumer.restore(log, next, Math.max(cursor?.seen ?? next, next))
    }
    for (const { log, next, seen } of cursors)
      if (isGone(store, log) && next < store.extent(log).end) consumer.restore(log, next, Math.max(seen, next))
  }
}

const isGone = (store: Pick<MqttContext['store'], 'describe'>, log: LogId): boolean => store.describe(log) === undefined

/** The earliest start position of the matching subscriptions in each log. */
function startPositions(subscriptions: Iterable<Subscription>, concerned: MatchingLogs): ReadonlyMap<LogId, Position> {
  const begins = new Map<LogId, Position>()
  let last: { readonly logs: readonly LogId[]; readonly since: Subscription['since'] } | undefined
  for (const { filter, since } of subscriptions) {
    const logs = concerned.of(filter)
    if (logs === last?.logs && since === last.since) continue
    last = { logs, since }
    for (const log of logs) {
      const begin = startPositionIn(since, log)
      const earliest = begins.get(log)
      if (earliest === undefined || begin < earliest) begins.set(log, begin)
    }
  }
  return begins
}
