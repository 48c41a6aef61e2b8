// SPDX-License-Identifier: Apache-2.0
// Applies the current ACL to the stored subscriptions of a session that resumes. A denied subscription of a session on disk is suspended
// and gets its backlog when the ACL allows it again. Any other denied subscription ends (D-3500).
//
// A session has one cursor per log, which its other subscriptions move on. A suspended subscription therefore keeps its own positions in
// `since`. To reinstate it, the others get the cursors as their `since`, and then the cursors move back. A crash between these writes
// changes nothing that is delivered.

import { slicesOf } from '#base/collection/slices'
import type { Access } from '#broker'
import type { LogPosition } from '#contract/client/engine-client'
import type { StoredSession } from '#contract/client/meta-client'
import { canSuspend, reachedBy } from '#contract/record/backlog-start'
import type { Cursor, Session, Subscription } from '#contract/record/session'
import { isShared, startPositionIn } from '#messaging'
import type { MqttContext } from '../context.ts'
import { COMMIT_FILTERS_MAX } from '../session/stored-subscription.ts'
import { releaseExclusive } from '../subscribe/unsubscribe.ts'

export interface ReviewedSubscriptions {
  readonly allowed: readonly Subscription[]
  readonly suspended: readonly Subscription[]
  readonly cursors: readonly Cursor[]
}

export async function reviewSubscriptions(context: MqttContext, stored: StoredSession, access: Access): Promise<ReviewedSubscriptions> {
  const { subscriptions, cursors } = stored
  const groups: Record<'allowed' | 'reinstated' | 'denied' | 'suspended', Subscription[]> = {
    allowed: [],
    reinstated: [],
    denied: [],
    suspended: [],
  }
  await context.changes.each(subscriptions, (one) => {
    const isAdmitted = access.admitSubscription(one.filter, one.qos, one.exclusive, one.replay)
    if (!one.isSuspended) return (isAdmitted ? groups.allowed : groups.denied).push(one)
    return (isAdmitted ? groups.reinstated : groups.suspended).push(one)
  })
  const { allowed, reinstated, denied } = groups
  if (allowed.length === subscriptions.length) return { allowed, suspended: [], cursors }
  const suspended = [...groups.suspended, ...(await withdraw(context, stored, access, denied))]
  return reinstated.length === 0
    ? { allowed, suspended, cursors }
    : { suspended, ...(await reinstate(context, stored, allowed, reinstated)) }
}

/** Suspends the denied subscriptions that can be, and returns those. */
async function withdraw(
  context: MqttContext,
  { session, cursors }: StoredSession,
  access: Access,
  denied: readonly Subscription[],
): Promise<readonly Subscription[]> {
  const { security, refusals } = context
  security.metrics.denied.subscribe.add(denied.length)
  const isKept = (subscription: Subscription): boolean => canSuspend(session, subscription)
  await end(
    context,
    session,
    access,
    denied.filter((one) => !isKept(one)),
  )
  // A shared subscription's backlog belongs to its group, in which the session stays an offline member.
  const sinceOf = (one: Subscription): Subscription['since'] => (isShared(one.filter) ? one.since : backlogStartOf(one, cursors))
  const suspended = denied.filter(isKept).map((one): Subscription => ({ ...one, since: sinceOf(one), isSuspended: true }))
  if (suspended.length === 0) return suspended
  const { clientId, userName, address } = access.principal
  const details = { user: userName, count: suspended.length, first: suspended[0]?.filter }
  refusals.refused({ clientId, address }, 'a session resumes with the subscriptions suspended that the ACL no longer allows', details)
  await store(context, session, suspended)
  return suspended
}

/** The messages in flight are not resent while they are denied. Those of QoS 1 may be repeated, so they join the backlog. */
function backlogStartOf(subscription: Subscription, cursors: readonly Cursor[]): readonly LogPosition[] {
  const withInFlight = ({ inFlight, next, ...cursor }: Cursor): Cursor => {
    const own = inFlight.filter(({ share, retained }) => share === undefined && retained !== true)
    return { ...cursor, inFlight, next: own.reduce((first, { position }) => Math.min(first, position), next) }
  }
  const reached = reachedBy(subscription, subscription.qos === 1 ? cursors.map(withInFlight) : cursors)
  return Array.from(reached, ([log, position]) => ({ log, position })).sort((a, b) => a.log - b.log)
}

async function end(context: MqttContext, session: Session, access: Access, ended: readonly Subscription[]): Promise<void> {
  if (ended.length === 0) return
  const filters = ended.map(({ filter }) => filter)
  const { clientId, userName, address } = access.principal
  const details = { user: userName, count: ended.length, first: filters[0] }
  context.refusals.refused({ clientId, address }, 'a session resumes without the subscriptions that the ACL no longer allows', details)
  if (session.holder === undefined) await context.meta.unsubscribe(session, session.epoch, filters)
  await releaseExclusive(context, session, ended)
}

async function reinstate(
  context: MqttContext,
  { session, cursors }: StoredSession,
  others: readonly Subscription[],
  suspended: readonly Subscription[],
): Promise<Omit<ReviewedSubscriptions, 'suspended'>> {
  const usesCursors = ({ filter, replay }: Subscription): boolean => replay !== true && !isShared(filter)
  const behind = suspended.filter((one) => usesCursors(one) && (one.qos > 0 || context.config.storeQos0))
  const rewound = cursors.map((cursor) => {
    const next = behind.reduce((first, { since }) => Math.min(first, startPositionIn(since, cursor.log)), cursor.next)
    return next === cursor.next ? cursor : { ...cursor, next }
  })
  const moved = cursors.filter((cursor, at) => rewound[at] !== cursor)
  const fromCursors = (one: Subscription): Subscription => {
    const since = Array.from(reachedBy(one, moved), ([log, position]) => ({ log, position }))
    return { ...one, since: since.sort((a, b) => a.log - b.log) }
  }
  const kept = others.map((one) => (moved.length > 0 && usesCursors(one) ? fromCursors(one) : one))
  const reinstated = suspended.map(({ isSuspended: _, ...subscription }) => subscription)
  if (moved.length > 0) {
    await store(context, session, kept.filter(usesCursors))
    const changed = rewound.filter((cursor, at) => cursors[at] !== cursor)
    await context.meta.saveCursors([{ uid: session.uid, epoch: session.epoch, cursors: changed }])
  }
  await store(context, session, reinstated)
  return { allowed: [...kept, ...reinstated], cursors: rewound }
}

/** A write that is fenced needs no handling: the connection is closed by the takeover. */
async function store({ meta }: MqttContext, session: Session, subscriptions: readonly Subscription[]): Promise<void> {
  const { tenant, clientId, epoch } = session
  for (const slice of slicesOf(subscriptions, COMMIT_FILTERS_MAX)) await meta.subscribe({ tenant, clientId }, epoch, slice)
}
