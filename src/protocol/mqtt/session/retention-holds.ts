// SPDX-License-Identifier: Apache-2.0
// Reports the log positions that sessions still need, for retention. Connected sessions report their live state, and offline ones
// their stored cursors. Memory sessions are reported by their holders.

import type { StoredSession } from '#contract/client/meta-client'
import type { CachingHoldSink, RetentionHoldSink } from '#contract/client/retention-holds'
import { reachedBy } from '#contract/record/backlog-start'
import type { SessionKey, Subscription } from '#contract/record/session'
import type { Consumer } from '#messaging'
import type { MqttContext } from '../context.ts'
import type { OutboundWindow } from '../window/outbound-window.ts'
import type { SessionReplays } from './session-replays.ts'

/** Stored sessions per read. Other work runs between pages. */
const PAGE = 100
const SHARED = '$share/'

/** A session that is being opened or closed counts as offline. That is safe, because stored cursors are never ahead. */
export async function reportSessionHolds({ sessions, meta, config, sessionReader }: MqttContext, sink: CachingHoldSink): Promise<void> {
  const connected = new Set<string>()
  for (const [clientId, session] of sessions.entries()) if (session.reportRetentionHolds(sink)) connected.add(clientId)
  const { storeQos0 } = config
  for await (const state of sessionReader.memoryStates()) reportOfflineHolds(state, storeQos0, sink)
  await sink.cached([await meta.sessionsVersion(), storeQos0, ...connected], async (stored) => {
    let after: SessionKey | undefined
    for (;;) {
      const page = await meta.subscribers(after, PAGE)
      if (page.length === 0) return
      for (const subscriber of page) if (!connected.has(subscriber.session.clientId)) reportOfflineHolds(subscriber, storeQos0, stored)
      after = page.at(-1)?.session
    }
  })
}

interface ConnectedSession {
  readonly context: Pick<MqttContext, 'store'>
  readonly consumer: Pick<Consumer, 'behind'>
  readonly outbound: Pick<OutboundWindow, 'entries'>
  readonly replays: Pick<SessionReplays, 'size' | 'positionsIn'>
  readonly suspended: { values(): Iterable<Subscription> }
  filters(): readonly string[]
}

export function reportConnectedHolds(session: ConnectedSession, sink: RetentionHoldSink): void {
  const { consumer, outbound, replays, context } = session
  const filters = session.filters()
  for (const { log, next } of consumer.behind()) for (const filter of filters) sink.behind(filter, log, next)
  for (const { log, position } of outbound.entries()) sink.inFlight(log, position)
  for (const subscription of session.suspended.values())
    if (subscription.qos > 0) sink.offline(subscription.filter, reachedBy(subscription, []))
  if (replays.size === 0) return
  for (const { id } of context.store.logs()) for (const { filter, next } of replays.positionsIn(id)) sink.behind(filter, id, next)
}

function reportOfflineHolds(
  { subscriptions, cursors }: Omit<StoredSession, 'session'>,
  storesQos0: boolean,
  sink: RetentionHoldSink,
): void {
  for (const subscription of subscriptions) {
    const { filter, qos, replay = false } = subscription
    if (!filter.startsWith(SHARED) && (qos > 0 || storesQos0 || replay)) sink.offline(filter, reachedBy(subscription, cursors))
  }
  for (const { log, inFlight } of cursors) for (const { position } of inFlight) sink.inFlight(log, position)
}
