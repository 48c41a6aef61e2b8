// SPDX-License-Identifier: Apache-2.0
// Whose session it is. A client id is no secret: who names one must not get, or end, what another user has under it.

import type { Access } from '#broker'
import type { ForeignSession, OpenedSession, OpenSessionRequest, SessionClaim } from '#contract/client/meta-client'
import { type SessionUser, TENANT } from '#contract/record/session'
import { REASON } from '../codec/index.ts'
import type { BrokerContext } from '../context.ts'
import type { RegisteredSession } from '../presence/session-registry.ts'

/**
 * Whether the client may have the session under its id, by the users of now: it may have waited. `connected`: that session, while another connection has it.
 */
export function admitsToSession(context: BrokerContext, access: Access, connected: RegisteredSession | undefined): boolean {
  const { security, away } = context
  const { clientId, userName, address } = access.principal
  if (security.review(access) !== 'good') {
    context.refusals.refused({ clientId, address }, 'a client is refused: its user was changed while it connected', { user: userName })
    return false
  }
  const holder = connected === undefined ? away.userOf({ tenant: TENANT, clientId }) : connected.user
  return holder === undefined || mayHave(context, access, holder)
}

/** The reason code for a client that was not admitted. */
export const refusedSession = ({ security }: BrokerContext, access: Access): number =>
  security.review(access) === 'good' ? REASON.clientIdentifierNotValid : REASON.notAuthorized

function mayHave({ security, refusals }: BrokerContext, access: Access, holder: SessionUser): boolean {
  if (security.mayHaveSessionOf(holder, access)) return true
  const { clientId, userName, address } = access.principal
  const what =
    'a client is refused: its client id has a session of another user; let it use another id, or a superuser end the session by a clean start, or set security.bind_sessions = false'
  refusals.refused({ clientId, address }, what, { user: userName, session_of: holder.userName })
  return false
}

/** Opens the session for the client. Undefined when another broker has it for a user to whom it belongs. */
export async function openOwnSession(
  context: BrokerContext,
  request: OpenSessionRequest,
  access: Access,
): Promise<OpenedSession | undefined> {
  let holder = context.away.userOf(request)
  for (;;) {
    const opened: OpenedSession | ForeignSession = await context.meta.openOwnSession(
      request,
      claimOf(access, request, holder),
      context.displace,
    )
    if (!('foreign' in opened)) return opened
    if (opened.foreign.userName === holder?.userName || !mayHave(context, access, opened.foreign)) return undefined
    holder = opened.foreign
  }
}

function claimOf({ account }: Access, { cleanStart }: OpenSessionRequest, holder: SessionUser | undefined): SessionClaim {
  const own = account && { userName: account.userName, source: account.source }
  if (holder === undefined || holder.userName === own?.userName) return { user: own, insteadOf: undefined }
  // A superuser who looks into a session leaves it to its user.
  return { user: account?.superuser === true && !cleanStart ? holder : own, insteadOf: holder.userName }
}
