// SPDX-License-Identifier: Apache-2.0
// Some clients start over without their id when their coordinator dies, and the member that they leave behind would hold its partitions for a whole session.
// So a new member shortens the session of one member of the same client and host that has not found this coordinator (D-846).

export interface ClientOfMember {
  readonly instanceId: string | null
  readonly clientId: string
  readonly host: string
}

export interface StoredMember {
  expiresMs: number
  /** For a restored member that has not contacted this coordinator yet: when its silence started. */
  missedSinceMs: number | undefined
}

/** More than the usual time between two heartbeats. */
const PREDECESSOR_SESSION_MS = 4_000
/** Minimum grace period after the group is loaded. */
const GRACE_MS_MIN = 1_500

/** When the silence of a newly loaded group's members starts. `lostAtMs` is when the previous coordinator was detected as failed. */
export const missedSince = (nowMs: number, lostAtMs = nowMs): number => Math.max(lostAtMs, nowMs - (PREDECESSOR_SESSION_MS - GRACE_MS_MIN))

/** Returns when the shortened session ends; Infinity if no member was found. A static member keeps its session. */
export function shortenPredecessorSession<Member extends StoredMember>(
  members: readonly Member[],
  clientOf: (member: Member) => ClientOfMember,
  successor: ClientOfMember,
): number {
  for (const member of members) {
    const { instanceId, clientId, host } = clientOf(member)
    if (member.missedSinceMs === undefined || instanceId !== null || clientId !== successor.clientId || host !== successor.host) continue
    member.expiresMs = Math.min(member.expiresMs, member.missedSinceMs + PREDECESSOR_SESSION_MS)
    member.missedSinceMs = undefined
    return member.expiresMs
  }
  return Number.POSITIVE_INFINITY
}
