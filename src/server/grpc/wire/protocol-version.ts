// SPDX-License-Identifier: Apache-2.0
// Versions of the peer protocol: handshake, framing and snapshot transfer. Two nodes use the highest version that both support, which
// allows rolling upgrades. The contents of RPCs and Raft entries are governed by the cluster version instead.

/** An inclusive range. */
export interface ProtocolRange {
  readonly min: number
  readonly max: number
}

/** Increment `max` once per release with an incompatible change. Raise `min` at least one release later, to drop support. */
export const PROTOCOL: ProtocolRange = Object.freeze({ min: 1, max: 4 })

/** The version that introduced dedicated sockets for long-lived streams. */
export const SOCKETS_PROTOCOL = 2
/** The version that introduced the `urgency` element on those sockets. */
export const URGENCY_PROTOCOL = 3
/** The version that introduced snapshots which outlast a connection. */
export const RESUMABLE_SNAPSHOTS_PROTOCOL = 4

/** Undefined if the ranges do not overlap. */
export function highestCommon(some: ProtocolRange, others: ProtocolRange): number | undefined {
  const highest = Math.min(some.max, others.max)
  return highest >= Math.max(some.min, others.min) ? highest : undefined
}
