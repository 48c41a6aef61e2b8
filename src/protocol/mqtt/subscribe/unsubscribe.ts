// SPDX-License-Identifier: Apache-2.0
// Handles UNSUBSCRIBE (MQTT 5 section 3.10). For a session on disk, UNSUBACK is sent once the removal is committed.

import { slicesOf } from '#base/collection/slices'
import type { Session, Subscription } from '#contract/record/session'
import { REASON, type UnsubscribePacket } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import type { SessionCore } from '../session/session-core.ts'
import { COMMIT_FILTERS_MAX } from '../session/stored-subscription.ts'
import { hasPrefix } from '../topic/filter-name.ts'
import { emitUnsubscribed } from './subscription-events.ts'
import { resolveFilter } from './subscription-name.ts'

interface Replies {
  sendUnsuback(packetId: number, reasonCodes: readonly number[]): void
}

interface QueuedPacket {
  readonly packet: UnsubscribePacket
  readonly replies: Replies
}

/** Queues an UNSUBSCRIBE. Returns false if the queue is full. */
export function queueUnsubscribe(session: SessionCore, packet: UnsubscribePacket, replies: Replies): boolean {
  const { filters } = packet
  return session.changes.add({
    handle: unsubscribe,
    packet: { packet, replies },
    filterCount: filters.length,
    isBatchable: !filters.some(hasPrefix),
  })
}

async function unsubscribe(session: SessionCore, queued: readonly QueuedPacket[]): Promise<void> {
  const names = queued.flatMap(({ packet }) => packet.filters)
  const reasonCodes: number[] = []
  for (const slice of slicesOf(names, COMMIT_FILTERS_MAX)) {
    if (reasonCodes.length > 0) await session.context.changes.enter()
    const codes = await end(session, slice)
    if (codes === undefined) return
    reasonCodes.push(...codes)
  }
  for (const { packet, replies } of queued) replies.sendUnsuback(packet.packetId, reasonCodes.splice(0, packet.filters.length))
  session.feeds.resume()
}

/** Ends subscriptions, and returns a reason code for each name. Undefined when the session was closed meanwhile. */
async function end(session: SessionCore, names: readonly string[]): Promise<readonly number[] | undefined> {
  const { context } = session
  const filters = names.map((name) => resolveFilter(session, name)?.filter)
  const ending = filters.flatMap((filter) =>
    filter === undefined
      ? []
      : (session.subscriptions.get(filter) ??
        session.shared.subscription(filter) ??
        session.replays.get(filter) ??
        session.suspended.get(filter) ??
        []),
  )
  for (const { filter } of ending) await session.shared.leaving(filter)
  if (session.isOnDisk && ending.length > 0) {
    const { tenant, clientId } = session.record
    const stored = ending.map(({ filter }) => filter)
    const written = await context.meta.unsubscribe({ tenant, clientId }, session.epoch, stored)
    if (written.kind === 'fenced') session.link.takenOver()
  }
  await releaseExclusive(context, session.record, ending)
  context.fanOut.drain(session)
  if (session.closed) return undefined
  const reasonCodes = filters.map((filter) => {
    if (filter !== undefined && session.shared.remove(filter)) return REASON.success
    if (filter === undefined) return REASON.noSubscriptionExisted
    const existed = session.replays.stop(filter) || removeSubscription(session, filter) || session.suspended.delete(filter)
    return existed ? REASON.success : REASON.noSubscriptionExisted
  })
  emitUnsubscribed(session, filters, reasonCodes)
  return reasonCodes
}

/** False when there is no such subscription. */
export function removeSubscription(session: SessionCore, filter: string): boolean {
  const { context } = session
  if (!session.subscriptions.delete(filter)) return false
  context.table.remove(session, filter)
  context.store.deregister(filter)
  session.feeds.stop(filter)
  return true
}

/** Releases the exclusive filters among the ended subscriptions. */
export async function releaseExclusive({ meta }: MqttContext, owner: Session, ended: readonly Subscription[]): Promise<void> {
  const filters = ended.filter(({ exclusive }) => exclusive === true).map(({ filter }) => filter)
  if (filters.length > 0) await meta.exclusive.release(filters, owner)
}
