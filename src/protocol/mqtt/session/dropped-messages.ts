// SPDX-License-Identifier: Apache-2.0
// Metrics and events for messages that a session does not receive.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import type { BrokerContext } from '../context.ts'

interface Loser {
  readonly context: Pick<BrokerContext, 'metrics' | 'events' | 'logger'>
  readonly clientId: string
}

/** A QoS 0 message was dropped because the client's queue is full. */
export function tellQueueFull({ context, clientId }: Loser, topic: string): void {
  context.metrics.droppedQueueFull.add(1)
  if (context.events.isOn('messageDropped')) context.events.tell('messageDropped', clientId, { reason: 'queue_full', topic, count: 1 })
}

/** A message expired before it could be sent. */
export function tellExpired({ context, clientId }: Loser, topic: string): void {
  context.metrics.droppedExpired.add(1)
  if (context.events.isOn('messageDropped')) context.events.tell('messageDropped', clientId, { reason: 'expired', topic, count: 1 })
}

/** A message exceeded the client's maximum packet size. The caller has counted it. */
export function tellTooLarge({ context, clientId }: Loser): void {
  context.events.tell('messageDropped', clientId, { reason: 'too_large', count: 1 })
}

/** Messages were removed from a log before the session read them. */
export function tellRemoved({ context, clientId }: Loser, { records, isExact }: Loss): void {
  context.metrics.droppedRetention.add(records)
  context.events.tell('messageDropped', clientId, { reason: 'retention', count: records, at_most: !isExact || undefined })
}

/** Like `reportRemoved`, with a warning: the session was offline beyond the retention period. */
export function tellMissed(loser: Loser, place: { readonly log: LogId; readonly from: Position; readonly to: Position }, lost: Loss): void {
  tellRemoved(loser, lost)
  loser.context.logger.log('warn', 'records were removed by retention before the session read them', {
    client: loser.clientId,
    records: lost.records,
    ...(!lost.isExact && { atMost: true }),
    ...place,
  })
}
