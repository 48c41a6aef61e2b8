// SPDX-License-Identifier: Apache-2.0
// Binds sessions to users. A client id is no secret, so knowing one must not let a client take over or end another user's session.

import type { Access } from '#broker'
import type { ForeignSession, OpenedSession, OpenSessionRequest, SessionClaim } from '#contract/client/meta-client'
import type { SessionUser } from '#contract/record/session'
import { REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import type { RegisteredSession } from '../presence/session-registry.ts'

/**
 * Whether the client may use the session under its id. Its user is checked again, since the client may have waited. `connected` is the
 * session if another connection has it.
 */
export function admitsToSession(context: MqttContext, access: Access, connected: RegisteredSession | undefined): boolean {
  const { security } = context
  const { clientId, userName, address } = access.principal
  if (security.review(access) !== 'good') {
    context.refusals.refused({ clientId, address }, 'a client is refused: its user was changed while it connected', { user: userName })
    return false
  }
  const holder = connected?.user
  return holder === undefined || mayTakeOver(context, access, holder)
}

/** The reason code for a client that was not admitted. */
export const refusedSession = ({ security }: MqttContext, access: Access): number =>
  security.review(access) === 'good' ? REASON.clientIdentifierNotValid : REASON.notAuthorized

/** Logs a refusal. */
export function mayTakeOver({ security, refusals }: MqttContext, access: Access, holder: SessionUser): boolean {
  if (security.mayHaveSessionOf(holder, access)) return true
  const { clientId, userName, address } = access.principal
  const what =
    'a client is refused: its client id has a session of another user; let it use another id, or a superuser end the session by a clean start, or set security.bind_sessions = false'
  refusals.refused({ clientId, address }, what, { user: userName, session_of: holder.userName })
  return false
}

/** Opens the session. Returns undefined if the meta service has it bound to another user. */
export async function openOwnSession(
  context: MqttContext,
  request: OpenSessionRequest,
  access: Access,
  knownHolder: SessionUser | undefined,
): Promise<OpenedSession | undefined> {
  let holder = knownHolder
  for (;;) {
    const opened: OpenedSession | ForeignSession = await context.meta.openOwnSession(
      request,
      claimOf(access, request, holder),
      context.displace,
    )
    if (!('foreign' in opened)) return opened
    if (opened.foreign.userName === holder?.userName || !mayTakeOver(context, access, opened.foreign)) return undefined
    holder = opened.foreign
  }
}

function claimOf({ account }: Access, { cleanStart }: OpenSessionRequest, holder: SessionUser | undefined): SessionClaim {
  const own = account && { userName: account.userName, source: account.source }
  if (holder === undefined || holder.userName === own?.userName) return { user: own, insteadOf: undefined }
  // A superuser who resumes a session does not become its owner.
  return { user: account?.superuser === true && !cleanStart ? holder : own, insteadOf: holder.userName }
}
