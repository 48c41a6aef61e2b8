// SPDX-License-Identifier: Apache-2.0
// Versions of the peer protocol: handshake, framing and snapshot transfer. Two nodes use the highest version that both support, which
// allows rolling upgrades. The contents of RPCs and Raft entries are governed by the cluster version instead.

/** An inclusive range. */
export interface ProtocolRange {
  readonly min: number
  readonly max: number
}

/** Increment `max` once per release with an incompatible change. Raise `min` at least one release later, to drop support. */
export const PROTOCOL: ProtocolRange = Object.freeze({ min: 4, max: 4 })

/**
 * The range in a node's hello. It starts at 1, so that an older release completes the handshake, which all versions share, and is refused
 * once both sides are authenticated. Only such a refusal makes a node stop before it opens the data that the older release still needs.
 */
export const announcedRange = ({ max }: ProtocolRange): ProtocolRange => ({ min: 1, max })

/** Undefined if the ranges do not overlap. */
export function highestCommon(some: ProtocolRange, others: ProtocolRange): number | undefined {
  const highest = Math.min(some.max, others.max)
  return highest >= Math.max(some.min, others.min) ? highest : undefined
}
