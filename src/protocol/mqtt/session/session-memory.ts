// SPDX-License-Identifier: Apache-2.0
// The part of a connected memory session that replaces saving: it takes a snapshot of the session when the connection closes.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Cursor, Subscription } from '#contract/record/session'
import type { Consumer } from '#messaging'
import type { MqttContext } from '../context.ts'
import type { ConnectedSession } from '../memory/held-sessions.ts'
import { isMemoryLog, type MemoryState } from '../memory/memory-state.ts'
import type { InboundReleases } from '../window/inbound-releases.ts'
import type { SessionCursors } from './session-cursors.ts'
import type { SessionFeeds } from './session-feeds.ts'
import type { SessionReplays } from './session-replays.ts'
import type { SessionSubscriptions } from './session-subscriptions.ts'
import type { SharedSubscriptions } from './shared-subscriptions.ts'

interface MemoryOwner extends Pick<ConnectedSession, 'clientId' | 'uid' | 'epoch'> {
  readonly context: Pick<MqttContext, 'store' | 'router'>
  readonly consumer: Pick<Consumer, 'track'>
  readonly subscriptions: SessionSubscriptions
  readonly shared: Pick<SharedSubscriptions, 'subscriptions'>
  readonly replays: Pick<SessionReplays, 'subscriptions'>
  readonly feeds: Pick<SessionFeeds, 'unfinished'>
  readonly cursors: Pick<SessionCursors, 'unsaved'>
  readonly releases: Pick<InboundReleases, 'entries'>
}

const NO_CURSORS: readonly Cursor[] = Object.freeze([])

export class SessionMemory implements ConnectedSession {
  readonly clientId: string
  readonly uid: number
  readonly epoch: number
  readonly #session: MemoryOwner
  /** The cursors with which the session resumed. Those that have moved since stay unsaved, and replace them in a snapshot. */
  #restored = NO_CURSORS
  /** Where each memory log ended when the session resumed. */
  #offlineEnds: ReadonlyMap<LogId, Position> | undefined
  /** The subscriptions at the time of `close`. */
  #final: readonly Subscription[] | undefined

  constructor(session: MemoryOwner) {
    this.clientId = session.clientId
    this.uid = session.uid
    this.epoch = session.epoch
    this.#session = session
  }

  restore(cursors: readonly Cursor[], behind: Iterable<{ readonly log: LogId }>): void {
    const { store } = this.#session.context
    this.#restored = cursors
    this.#offlineEnds = new Map([...behind].filter(({ log }) => isMemoryLog(store, log)).map(({ log }) => [log, store.extent(log).end]))
  }

  /** Whether the record is in the offline backlog, although its topic keeps no messages for offline sessions. */
  isUnwanted(topic: string, log: LogId, position: Position): boolean {
    return position < (this.#offlineEnds?.get(log) ?? 0) && !this.#session.context.router.policyOf(topic).offline
  }

  /** Call before the feeds and cursors are closed. Gives every shared memory log a cursor, or its evictions would count as losses. */
  close(): void {
    const { context, consumer, subscriptions } = this.#session
    this.#final = this.#subscriptions()
    if (subscriptions.filters(false).length === 0) return
    for (const { id, storage, model } of context.store.logs()) if (storage === 'memory' && model === 'shared') consumer.track(id)
  }

  state(): MemoryState {
    const { context, cursors, releases } = this.#session
    const latest = new Map([...this.#restored, ...cursors.unsaved().cursors].map((cursor) => [cursor.log, cursor]))
    const unreleased = [...releases.entries()].flatMap(([packetId, { log }]) =>
      log !== undefined && isMemoryLog(context.store, log) ? [{ packetId, log }] : [],
    )
    return { subscriptions: this.#final ?? this.#subscriptions(), cursors: [...latest.values()], unreleased, isPortable: false }
  }

  #subscriptions(): readonly Subscription[] {
    const { subscriptions, shared, replays, feeds } = this.#session
    const own = [...subscriptions.values()].map((subscription) => feeds.unfinished(subscription))
    return [...own, ...shared.subscriptions(), ...replays.subscriptions()]
  }
}
