// SPDX-License-Identifier: Apache-2.0
// Metrics and events for messages that a session does not receive.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import type { MqttContext } from '../context.ts'

interface AffectedSession {
  readonly context: Pick<MqttContext, 'metrics' | 'events' | 'logger'>
  readonly clientId: string
}

/** A QoS 0 message was dropped because the client's queue is full. */
export function reportQueueFull({ context, clientId }: AffectedSession, topic: string): void {
  context.metrics.droppedQueueFull.add(1)
  if (context.events.isOn('messageDropped')) context.events.emit('messageDropped', clientId, { reason: 'queue_full', topic, count: 1 })
}

/** A message expired before it could be sent. */
export function reportExpired({ context, clientId }: AffectedSession, topic: string): void {
  context.metrics.droppedExpired.add(1)
  if (context.events.isOn('messageDropped')) context.events.emit('messageDropped', clientId, { reason: 'expired', topic, count: 1 })
}

/** A message exceeded the client's maximum packet size. The caller has counted it. */
export function reportTooLarge({ context, clientId }: AffectedSession): void {
  context.events.emit('messageDropped', clientId, { reason: 'too_large', count: 1 })
}

const REMOVED = 'records were removed by retention before the session read them'

/** Messages were removed from between those that the session reads. Every page may report some, so only the first is logged. */
export function reportRemoved(session: AffectedSession & { hasLoggedRemoval: boolean }, lost: Loss): void {
  countRemoved(session, lost)
  if (!session.hasLoggedRemoval) session.context.logger.log('warn', REMOVED, { client: session.clientId })
  session.hasLoggedRemoval = true
}

function countRemoved({ context, clientId }: AffectedSession, { records, isExact }: Loss): void {
  context.metrics.droppedRetention.add(records)
  context.events.emit('messageDropped', clientId, { reason: 'retention', count: records, at_most: !isExact || undefined })
}

/** Messages of memory logs stayed in this process when their session moved to another, or to disk. */
export function reportLeftBehind({ context, clientId }: AffectedSession, count: number): void {
  context.metrics.droppedSessionMoved.add(count)
  context.events.emit('messageDropped', clientId, { reason: 'session_moved', count, at_most: true })
}

/** The session was offline beyond the retention period. */
export function reportMissed(
  session: AffectedSession,
  range: { readonly log: LogId; readonly from: Position; readonly to: Position },
  lost: Loss,
): void {
  countRemoved(session, lost)
  session.context.logger.log('warn', REMOVED, {
    client: session.clientId,
    records: lost.records,
    ...(!lost.isExact && { atMost: true }),
    ...range,
  })
}
