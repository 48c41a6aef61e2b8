// SPDX-License-Identifier: Apache-2.0
// Applies changes of users and ACL rules to connected clients. A client that loses a permission is disconnected, which stops delivery
// at once. So is one that regains a suspended subscription. On reconnect, `reviewSubscriptions` brings its session up to date.

import { REASON } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'

/** Disconnects the session unless the current users and ACL rules allow it. */
export function reauthorizeSession(session: SessionCore): void {
  const status = session.scope.review()
  // The old password may have been compromised.
  if (status === 'changed')
    disconnect(
      session,
      REASON.administrativeAction,
      'a client is disconnected: the password of its user was changed, or the source that knows it',
    )
  else if (status === 'expired') disconnect(session, REASON.maximumConnectTime, 'a client is disconnected: its token has expired')
  else if (status === 'banned') disconnect(session, REASON.administrativeAction, 'a client is disconnected: an operator has banned it')
  else if (status === 'removed') disconnect(session, REASON.notAuthorized, 'a client is disconnected: its user may not connect any more')
  else reauthorizeSubscriptions(session)
}

function reauthorizeSubscriptions(session: SessionCore): void {
  const lost = deniedFilter(session)
  if (lost !== undefined) {
    session.scope.countDenial('session')
    disconnect(session, REASON.notAuthorized, 'a client is disconnected: the ACL rules do not allow one of its subscriptions', lost)
    return
  }
  const regained = regainedFilter(session)
  if (regained !== undefined)
    disconnect(
      session,
      REASON.administrativeAction,
      'a client is disconnected, to resume a subscription that the ACL allows again',
      regained,
    )
}

function regainedFilter({ access, suspended }: SessionCore): string | undefined {
  for (const { filter, qos, replay } of suspended.values()) if (access.admitSubscription(filter, qos, false, replay)) return filter
  return undefined
}

/** The first subscription that is not allowed any more. */
function deniedFilter({ access, subscriptions, shared, replays }: SessionCore): string | undefined {
  for (const all of [subscriptions.values(), shared.subscriptions(), replays.subscriptions()])
    for (const { filter, qos, exclusive, replay } of all) if (!access.admitSubscription(filter, qos, exclusive, replay)) return filter
  return undefined
}

function disconnect({ context, access, link }: SessionCore, reasonCode: number, what: string, filter?: string): void {
  const { clientId, userName, address } = access.principal
  context.refusals.refused({ clientId, address }, what, { user: userName, filter })
  link.refuse(reasonCode)
}

/** Logs a subscription that the ACL denied. */
export function logDeniedSubscription({ context, access }: SessionCore, filter: string, isReplay = false): void {
  const { clientId, userName, address } = access.principal
  const why = isReplay ? 'security.allow_replay or an ACL rule on $replay forbids its replay' : 'the ACL rules do not allow the filter'
  context.refusals.refused({ clientId, address }, `a subscription is refused: ${why}`, { user: userName, filter })
}
