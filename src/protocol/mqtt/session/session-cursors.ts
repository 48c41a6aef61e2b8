// SPDX-License-Identifier: Apache-2.0
// What is saved of a session's places in the logs (D5): those that have moved, and all that have a message in flight, so that the order of sending over all logs is always
// saved as a whole. A log without a saved cursor begins where the subscriptions did.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Cursor, InFlight, Subscription } from '#contract/record/session'
import { beginIn, type ConcernedLogs, type Consumer, MovedLogs, type UnsavedCursors } from '#messaging'
import type { BrokerContext } from '../context.ts'
import type { OutboundWindow } from '../window/outbound-window.ts'
import type { SessionReplays } from './session-replays.ts'
import type { SharedSubscriptions } from './shared-subscriptions.ts'

/** The session, as far as its cursors need it. */
interface CursorOwner {
  readonly context: Pick<BrokerContext, 'store' | 'durableLogs'>
  readonly persistent: boolean
  readonly consumer: Pick<Consumer, 'positions' | 'position' | 'seen' | 'restore' | 'follow' | 'follows'>
  readonly outbound: Pick<OutboundWindow, 'entries'>
  readonly shared: Pick<SharedSubscriptions, 'stored'>
  readonly replays: Pick<SessionReplays, 'placesIn'>
}

export class SessionCursors {
  readonly #owner: CursorOwner
  readonly #moved = new MovedLogs()
  #isClosed = false

  constructor(owner: CursorOwner) {
    this.#owner = owner
  }

  /** Something that was owed of this log is done with. What is in flight is saved without it. */
  mark(log: LogId): void {
    if (this.#owner.persistent) this.#moved.mark(log)
  }

  saved(mark: number): void {
    this.#moved.saved(mark)
  }

  /**
   * The client goes. Call it just before the consumer is closed, which fixes its places in the logs that it follows. The last save may be made much later, and must not
   * take what has come since for delivered. It has the places in all shared logs: others write there all the time, and a place that is left behind is one day in front
   * of what retention has kept.
   */
  close(): void {
    const { context, consumer, outbound } = this.#owner
    this.#isClosed = true
    if (consumer.positions().length > 0)
      for (const { id, replicas } of context.store.logs()) if (replicas !== undefined) consumer.follow(id)
    for (const log of this.#moved.logs()) consumer.follow(log)
    for (const { log } of outbound.entries()) consumer.follow(log)
    for (const { log } of consumer.positions()) if (context.store.describe(log)?.model === 'shared') this.#moved.mark(log)
  }

  unsaved(): UnsavedCursors {
    const { context, consumer, outbound, shared, replays } = this.#owner
    const { store, durableLogs } = context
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
      if (!durableLogs.has(log) && !isGone(store, log)) continue
      if (this.#isClosed && !consumer.follows(log)) continue
      const places = replays.placesIn(log)
      const cursor = { log, next: consumer.position(log), seen: consumer.seen(log), inFlight: inFlight.get(log) ?? [] }
      cursors.push(places.length === 0 ? cursor : { ...cursor, replays: places })
    }
    return { cursors, mark: this.#moved.count }
  }

  /**
   * Takes up the places of an earlier connection, in the turn in which the subscriptions become live. A log that came while the client was away is read from its beginning. One
   * of a single topic that has nothing new is not followed: what comes is live. One that is gone is read once more, for the session to be told what it lacks.
   */
  restore(cursors: readonly Cursor[], subscriptions: Iterable<Subscription>, concerned: ConcernedLogs): void {
    const { context, consumer } = this.#owner
    const { store, durableLogs } = context
    const saved = new Map(cursors.map((cursor) => [cursor.log, cursor]))
    for (const [log, begin] of beginnings(subscriptions, concerned)) {
      if (!durableLogs.has(log)) continue
      const cursor = saved.get(log)
      const next = Math.max(cursor?.next ?? begin, begin)
      // What is in flight is sent again before anything that comes now. In a cluster this node may know less of the log than the one that the client had before, and that must not come again.
      const isElsewhere = next !== store.extent(log).end || (cursor?.inFlight.length ?? 0) > 0
      if (isElsewhere || store.describe(log)?.model === 'shared') consumer.restore(log, next, Math.max(cursor?.seen ?? next, next))
    }
    for (const { log, next, seen } of cursors)
      if (isGone(store, log) && next < store.extent(log).end) consumer.restore(log, next, Math.max(seen, next))
  }
}

const isGone = (store: Pick<BrokerContext['store'], 'describe'>, log: LogId): boolean => store.describe(log) === undefined

/** The earliest beginning in each log of the subscriptions that it concerns. */
function beginnings(subscriptions: Iterable<Subscription>, concerned: ConcernedLogs): ReadonlyMap<LogId, Position> {
  const begins = new Map<LogId, Position>()
  let last: { readonly logs: readonly LogId[]; readonly since: Subscription['since'] } | undefined
  for (const { filter, since } of subscriptions) {
    const logs = concerned.of(filter)
    if (logs === last?.logs && since === last.since) continue
    last = { logs, since }
    for (const log of logs) {
      const begin = beginIn(since, log)
      const earliest = begins.get(log)
      if (earliest === undefined || begin < earliest) begins.set(log, begin)
    }
  }
  return begins
}
