// SPDX-License-Identifier: Apache-2.0
// '$exclusive/' subscriptions: one session at a time owns the filter. A session whose user was deleted loses it to the next claimant.
import { REASON } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'

/** REASON.success when no other session has the filter exclusively. */
export async function claimExclusive(session: SessionCore, filter: string): Promise<number> {
  const { exclusive } = session.context.meta
  let claim = await exclusive.claim(filter, session.record)
  if (claim === 'held' && (await takeFromRemoved(session, filter))) claim = await exclusive.claim(filter, session.record)
  if (claim === 'fenced') session.link.takenOver()
  return claim === 'granted' ? REASON.success : REASON.quotaExceeded
}

/** Ends the exclusive subscription of a deleted user's session. Returns false if the user exists or the session has changed. */
async function takeFromRemoved({ context, record }: SessionCore, filter: string): Promise<boolean> {
  const { meta, security } = context
  const holder = await meta.exclusive.holder(record.tenant, filter)
  const found = holder && (await meta.findSession(holder))
  if (holder === undefined || found === undefined || found.session.uid !== holder.uid) return false
  const { session } = found
  if (session.user === undefined || security.isUser(session.user)) return false
  const ended = await meta.unsubscribe(session, session.epoch, [filter])
  if (ended.kind === 'fenced') return false
  await meta.exclusive.release([filter], session)
  return true
}
