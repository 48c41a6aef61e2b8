// SPDX-License-Identifier: Apache-2.0
// Decides whether a peer's release is recent enough for this node and its cluster (D-1720).
import type { NodeId } from '#base/port/peer-transport'
import { FLOOR_RELEASE, VERSION_FLOOR } from '#contract/client/cluster/version-floor'
import type { Hello } from '../wire/peer-codec.ts'

/** The program version of the only release whose hello has disk evidence but no version. */
const UNANNOUNCED_VERSION = 9

/** 0 for the releases before disk evidence. */
export const programVersionOf = ({ programVersion, evidence }: Hello): number =>
  programVersion || (evidence === undefined ? 0 : UNANNOUNCED_VERSION)

/** Cause and remedy if the peer is too old. A CLI command applies no entries, so only the floor concerns it. */
export function outdatedText(peer: Hello, clusterVersion: number): string | undefined {
  const version = programVersionOf(peer)
  if (peer.isOperator) {
    if (version >= VERSION_FLOOR) return undefined
    return `this command or joining node is from a release before ${FLOOR_RELEASE}: use the same release as the cluster`
  }
  if (version < VERSION_FLOOR) return belowFloorText(peer.node)
  if (version >= clusterVersion) return undefined
  return `the cluster runs at version ${clusterVersion}, and the program of node ${peer.node} knows ${version}; run a newer one on node ${peer.node}`
}

export const belowFloorText = (node: NodeId): string =>
  `node ${node} runs a release before ${FLOOR_RELEASE}, which cannot share a cluster with later releases: ` +
  `upgrade all nodes to ${FLOOR_RELEASE} first, or stop all older nodes and start them on the new release`
