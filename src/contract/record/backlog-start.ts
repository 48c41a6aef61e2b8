// SPDX-License-Identifier: Apache-2.0
// Where the backlog of a stored subscription starts.
import type { Cursor, Session, Subscription } from './session.ts'

/** The position that a subscription has reached according to its session's cursor. Undefined if the cursor does not say. */
export function positionOf({ filter, replay, isSuspended }: Subscription, cursor: Cursor | undefined): number | undefined {
  if (isSuspended) return undefined
  return replay === true ? cursor?.replays?.find((one) => one.filter === filter)?.next : cursor?.next
}

/** By log. The backlog in any other log starts with that log. */
export function reachedBy(subscription: Subscription, cursors: readonly Cursor[]): ReadonlyMap<number, number> {
  const reached = new Map(subscription.since.map(({ log, position }) => [log, position]))
  for (const cursor of cursors) {
    const position = positionOf(subscription, cursor)
    if (position !== undefined) reached.set(cursor.log, Math.max(position, reached.get(cursor.log) ?? 0))
  }
  return reached
}

/** Whether a denied subscription can keep its backlog. An exclusive one must make way for other clients at once. */
export const canSuspend = ({ holder, expirySeconds }: Session, { exclusive }: Subscription): boolean =>
  holder === undefined && expirySeconds > 0 && exclusive !== true
