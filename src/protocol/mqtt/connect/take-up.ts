// SPDX-License-Identifier: Apache-2.0
// Makes a session that meta has opened ready to be served: with what an earlier connection left, and with the subscriptions that a client gets without asking.
//
// A session may have a hundred thousand subscriptions, so they are put into place over many turns of the loop, while the session takes no message. It goes live in one
// step at the end, and reads from the logs what came until then (D-577).
import type { Access } from '#broker'
import type { OpenedSession } from '#contract/client/meta-client'
import type { Subscription } from '#contract/record/session'
import { ConcernedLogs, DELAYED_LOG, isShared } from '#messaging'
import type { BrokerContext } from '../context.ts'
import { withoutFeed } from '../retained/retained-feed.ts'
import type { Link } from '../session/link.ts'
import { SessionCore } from '../session/session-core.ts'
import { prepareAutomatic } from '../subscribe/automatic-subscriptions.ts'
import { activateSubscriptions, feedFor } from '../subscribe/subscribe.ts'
import { releaseExclusive } from '../subscribe/unsubscribe.ts'

const PACKET_ID_MAX = 0xffff

export async function takeUp(
  context: BrokerContext,
  link: Link,
  opened: OpenedSession,
  access: Access,
  windowLimit: number,
): Promise<SessionCore> {
  const { present, previous } = opened
  const allowed = await keepAllowed(context, opened, access)
  const own = allowed.filter(({ filter }) => !isShared(filter))
  const session = new SessionCore(context, link, opened.session, access, windowLimit)
  const concerned = new ConcernedLogs(context.store)
  try {
    if (present) {
      await restoreSubscriptions(session, own, opened, concerned)
      await restoreReleases(session)
    } else if (previous !== undefined) {
      context.shares.ended([previous.uid])
      await context.sequences.forget([previous.uid])
    }
    const seats = await session.shared.reclaim(allowed.filter(({ filter }) => isShared(filter)))
    const automatic = await prepareAutomatic(session)
    // From here to the CONNACK nothing else runs: the session is live from exactly where its cursors are taken up.
    session.goLive()
    if (present) {
      session.restore(opened.cursors, concerned)
      session.shared.takeUp(seats)
      const unfinished = own.filter(({ retainedAfter }) => retainedAfter !== undefined)
      const feeds = unfinished.map((subscription) => feedFor(session, subscription, concerned))
      session.feeds.add(feeds)
      session.feeds.queue(feeds)
    }
    if (automatic !== undefined) session.feeds.queue(activateSubscriptions(session, automatic))
    return session
  } catch (error) {
    await session.endSubscriptions()
    throw error
  }
}

/** When it rejects, the session holds exactly those whose interest is registered. */
async function restoreSubscriptions(
  session: SessionCore,
  stored: readonly Subscription[],
  { cursors }: OpenedSession,
  concerned: ConcernedLogs,
): Promise<void> {
  const { table, changes } = session.context
  const failures: unknown[] = []
  const restore = async (one: Subscription): Promise<void> => {
    try {
      await concerned.register(one.filter)
    } catch (error) {
      failures.push(error)
      return
    }
    const subscription = withoutFeed(one)
    if (subscription.replay === true) session.replays.restore(subscription, cursors, concerned.of(subscription.filter))
    else {
      session.subscriptions.set(subscription.filter, subscription)
      table.add(session, subscription)
    }
  }
  // In a cluster each registration waits for other nodes, so they wait together.
  const restoring: Promise<void>[] = []
  await changes.each(stored, (one) => restoring.push(restore(one)))
  await Promise.all(restoring)
  if (failures.length > 0) throw failures[0]
}

/** The packet ids of QoS 2 that the client has still to release. */
async function restoreReleases({ context, uid, releases }: SessionCore): Promise<void> {
  for (const { sequence, log } of await context.store.unreleased(uid)) if (sequence <= PACKET_ID_MAX) releases.restore(sequence, log)
  for (const packetId of await context.delayed.unreleased(uid)) releases.restore(packetId, DELAYED_LOG)
}

/** The subscriptions of an earlier connection that its client may still have; the others end (Q22). */
async function keepAllowed(context: BrokerContext, opened: OpenedSession, access: Access): Promise<readonly Subscription[]> {
  const { meta, security, refusals, changes } = context
  const allowed: Subscription[] = []
  const lost: Subscription[] = []
  await changes.each(opened.subscriptions, (one) => (access.maySubscribe(one.filter, one.qos, one.exclusive) ? allowed : lost).push(one))
  if (lost.length === 0) return allowed
  security.metrics.denied.subscribe.add(lost.length)
  const filters = lost.map(({ filter }) => filter)
  const { clientId, userName, address } = access.principal
  refusals.refused({ clientId, address }, 'a session goes on without subscriptions that the rules do not allow any more', {
    user: userName,
    count: lost.length,
    first: filters[0],
  })
  await meta.unsubscribe(opened.session, opened.session.epoch, filters)
  await releaseExclusive(context, opened.session, lost)
  return allowed
}
