// SPDX-License-Identifier: Apache-2.0
// Looks up releases in the compatibility table.
import { RELEASES, type Release } from './table.ts'

/** The oldest release that can share a cluster with this one, and through which older clusters upgrade (D-1720). */
export const FLOOR_RELEASE: Release = RELEASES[0]

/** The lowest program version of a peer, and the lowest cluster version at which a node serves. Stored data has no such limit. */
export const VERSION_FLOOR = FLOOR_RELEASE.version

/** The oldest release that supports a cluster version. Every version below the floor counts as the floor. */
export const releaseOf = (version: number): Release => RELEASES.findLast((release) => release.version <= version) ?? FLOOR_RELEASE

export const THIS_RELEASE: Release = releaseOf(Number.POSITIVE_INFINITY)
