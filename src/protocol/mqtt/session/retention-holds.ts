// SPDX-License-Identifier: Apache-2.0
// Reports the log positions that sessions still need, for retention. A persistent session on disk is owed what follows its stored
// cursors, whether or not it is connected. Clean sessions and memory sessions are not durable, and report their live state.

import { LoopShare } from '#base/async/loop-share'
import type { StoredSession } from '#contract/client/meta-client'
import type { CachingHoldSink, DurableReader, RetentionHoldSink } from '#contract/client/retention-holds'
import { reachedBy } from '#contract/record/backlog-start'
import { type Subscription, TENANT } from '#contract/record/session'
import { type Consumer, isShared } from '#messaging'
import type { MqttContext } from '../context.ts'
import type { OutboundWindow } from '../window/outbound-window.ts'
import type { SessionReplays } from './session-replays.ts'

/** Subscriptions between two checks of the event loop's budget. Each may touch new pages of a sketch. */
const STEP = 32

type HoldSettings = Pick<MqttContext['config'], 'storeQos0' | 'offline'>

export async function reportSessionHolds(
  { sessions, meta, config, sessionReader, clock }: MqttContext,
  sink: CachingHoldSink,
): Promise<void> {
  const share = new LoopShare(clock)
  await share.each(sessions.entries(), ([, session]) => session.reportRetentionHolds(sink))
  for await (const state of sessionReader.memoryStates()) reportMemoryHolds(state, config.storeQos0, sink)
  await sink.cached([TENANT, await meta.sessionsVersion(), config.storeQos0, config.offline.maxAge], (stored) =>
    meta.scanSessions(TENANT, (page) => reportStoredHolds(page, config, share, stored)),
  )
}

interface ConnectedSession {
  readonly context: Pick<MqttContext, 'store'>
  readonly consumer: Pick<Consumer, 'behind'>
  readonly outbound: Pick<OutboundWindow, 'entries'>
  readonly replays: Pick<SessionReplays, 'size' | 'positionsIn'>
  filters(): readonly string[]
}

export function reportConnectedHolds(session: ConnectedSession, sink: RetentionHoldSink): void {
  const { consumer, outbound, replays, context } = session
  for (const { log, next } of consumer.behind()) for (const filter of session.filters()) sink.behind(filter, log, next)
  for (const { log, position } of outbound.entries()) sink.inFlight(log, position)
  if (replays.size === 0) return
  for (const { id } of context.store.logs()) for (const { filter, next } of replays.positionsIn(id)) sink.behind(filter, id, next)
}

/** The backlog of a shared subscription belongs to its group. */
const hasBacklog = ({ filter, qos, replay }: Subscription, storesQos0: boolean): boolean =>
  (qos > 0 || storesQos0 || replay === true) && !isShared(filter)

function reportMemoryHolds({ subscriptions, cursors }: Omit<StoredSession, 'session'>, storesQos0: boolean, sink: RetentionHoldSink): void {
  for (const subscription of subscriptions)
    if (hasBacklog(subscription, storesQos0)) sink.offline(subscription.filter, reachedBy(subscription, cursors))
  for (const { log, inFlight } of cursors) for (const { position } of inFlight) sink.inFlight(log, position)
}

async function reportStoredHolds(
  page: readonly StoredSession[],
  { storeQos0, offline: { maxAge } }: HoldSettings,
  share: LoopShare,
  sink: RetentionHoldSink,
): Promise<void> {
  let count = 0
  for (const { session, subscriptions, cursors } of page) {
    const { clientId: name, owner, holder } = session
    if (holder !== undefined) continue
    const reader: DurableReader = { kind: 'session', name, release: ['sessions', 'delete', name] }
    // The age limit cuts the backlog once, when the client returns. It does not apply to a slow client, or to a replay.
    const limited = owner === undefined && maxAge !== Number.POSITIVE_INFINITY ? { ...reader, maxAgeMs: maxAge } : reader
    for (const subscription of subscriptions) {
      if (++count % STEP === 0) await share.enter()
      if (hasBacklog(subscription, storeQos0))
        sink.owe(subscription.replay === true ? reader : limited, subscription.filter, reachedBy(subscription, cursors))
    }
    // After PUBREC only PUBREL is sent again.
    for (const { log, inFlight } of cursors) for (const { position, released } of inFlight) if (!released) sink.oweRecord(log, position)
  }
}
