// SPDX-License-Identifier: Apache-2.0
// Looks up releases in the compatibility table.
import { RELEASES, type Release } from './table.ts'

/** The lowest program version of a peer, and the lowest cluster version at which a node serves. Stored data has no such limit. */
export const VERSION_FLOOR = 12

/** The cluster version of data and backups that record none. */
export const UNVERSIONED = RELEASES[0].version

/** The oldest release that supports a cluster version. */
export const releaseOf = (version: number): Release => RELEASES.findLast((release) => release.version <= version) ?? RELEASES[0]

/** The oldest release that can share a cluster with this one, once its own upgrade is finalized (D-1720). */
export const FLOOR_RELEASE: Release = releaseOf(VERSION_FLOOR)

export const THIS_RELEASE: Release = releaseOf(Number.POSITIVE_INFINITY)
