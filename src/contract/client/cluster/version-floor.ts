// SPDX-License-Identifier: Apache-2.0
// The oldest release that can share a cluster with this one (D-1720). Stored data has no such limit.

/** The lowest program version of a peer, and the lowest cluster version at which a node serves. */
export const VERSION_FLOOR = 10

/** The release with that program version, through which an older cluster makes a rolling upgrade. */
export const FLOOR_RELEASE = '0.2.0 (58700186)'
