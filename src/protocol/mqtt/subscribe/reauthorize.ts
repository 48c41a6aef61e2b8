// SPDX-License-Identifier: Apache-2.0
// Applies changes of users and ACL rules to connected clients. A client that loses a permission is disconnected, which stops delivery
// at once. So is one that regains a suspended subscription. On reconnect, `reviewSubscriptions` brings its session up to date.

import type { AccountStatus } from '#broker'
import type { Subscription } from '#contract/record/session'
import { REASON } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'

type SubscriptionCheck = Pick<Subscription, 'filter' | 'qos' | 'exclusive' | 'replay'>

const REVOCATIONS: Readonly<Record<Exclude<AccountStatus, 'good'>, readonly [reasonCode: number, why: string]>> = {
  // The old password may have been compromised.
  changed: [REASON.administrativeAction, 'the password of its user was changed, or the source that knows it'],
  expired: [REASON.maximumConnectTime, 'its token has expired'],
  banned: [REASON.administrativeAction, 'an operator has banned it'],
  removed: [REASON.notAuthorized, 'its user may not connect any more'],
}

/** Disconnects the session unless the current users and ACL rules allow it. */
export function reauthorizeSession(session: SessionCore): void {
  const { context, access, link } = session
  const status = session.scope.review()
  if (status === 'good') {
    reauthorizeSubscriptions(session)
    return
  }
  const [reasonCode, why] = REVOCATIONS[status]
  const client = context.security.refusedBy(access, (_, current) => current !== status)
  context.refusals.refused(client, `a client is disconnected: ${why}`, { user: access.principal.userName })
  link.refuse(reasonCode)
}

function reauthorizeSubscriptions(session: SessionCore): void {
  const lost = deniedSubscription(session)
  if (lost !== undefined) {
    session.scope.countDenial('session')
    logSubscription(session, 'a client is disconnected: the ACL rules do not allow one of its subscriptions', lost)
    session.link.refuse(REASON.notAuthorized)
    return
  }
  const regained = regainedSubscription(session)
  if (regained === undefined) return
  logSubscription(session, 'a client is disconnected, to resume a subscription that the ACL allows again', regained)
  session.link.refuse(REASON.administrativeAction)
}

function regainedSubscription({ access, suspended }: SessionCore): Subscription | undefined {
  for (const one of suspended.values()) if (access.admitSubscription(one.filter, one.qos, false, one.replay)) return one
  return undefined
}

/** The first subscription that is not allowed any more. */
function deniedSubscription({ access, subscriptions, shared, replays }: SessionCore): Subscription | undefined {
  for (const all of [subscriptions.values(), shared.subscriptions(), replays.subscriptions()])
    for (const one of all) if (!access.admitSubscription(one.filter, one.qos, one.exclusive, one.replay)) return one
  return undefined
}

/** Logs a subscription that the ACL denied. */
export function logDeniedSubscription(session: SessionCore, denied: SubscriptionCheck): void {
  const isForReplay = denied.replay === true && !session.access.mayReplay(denied.filter, denied.qos)
  const why = isForReplay ? 'security.allow_replay or an ACL rule on $replay forbids its replay' : 'the ACL rules do not allow the filter'
  logSubscription(session, `a subscription is refused: ${why}`, denied)
}

function logSubscription({ context, access }: SessionCore, what: string, { filter, qos, exclusive, replay }: SubscriptionCheck): void {
  const client = context.security.refusedBy(access, (current) => current.admitSubscription(filter, qos, exclusive, replay))
  const options = { qos, ...(exclusive && { exclusive }), ...(replay && { replay }) }
  context.refusals.refused(client, what, { user: access.principal.userName, filter, ...options })
}
