// SPDX-License-Identifier: Apache-2.0
// Decides whether a peer's release is recent enough for this node and its cluster (D-1720).

import { FLOOR_RELEASE, VERSION_FLOOR } from '#base/compatibility/releases'
import type { NodeId } from '#base/port/peer-transport'
import type { Hello } from '../wire/peer-codec.ts'

const FULL_STOP = 'or back up, stop every node, and start them all on the new release'

/** Cause and remedy if the peer is too old. A CLI command applies no entries, so the cluster version does not concern it. */
export function outdatedText(peer: Hello, clusterVersion: number): string | undefined {
  const version = peer.programVersion
  if (peer.isOperator) {
    // The commands of 0.2.0 announce no version, so only those from before disk evidence can be told apart.
    if (peer.evidence !== undefined) return undefined
    return `this command or joining node is from a release before ${FLOOR_RELEASE.name}: use the same release as the cluster`
  }
  if (version < VERSION_FLOOR) return belowFloorText(peer.node)
  if (version >= clusterVersion) return undefined
  return `the cluster runs at version ${clusterVersion}, and the program of node ${peer.node} knows ${version}; run a newer one on node ${peer.node}`
}

export const belowFloorText = (node: NodeId): string =>
  `node ${node} runs a release before ${FLOOR_RELEASE.name}, which cannot share a cluster with later releases: ` +
  `upgrade all nodes to ${FLOOR_RELEASE.name} and finalize that upgrade first, ${FULL_STOP}`

export const unfinalizedText = (node: NodeId): string =>
  `node ${node} runs ${FLOOR_RELEASE.name}, and the upgrade to that release is not finalized: ` +
  `run ${FLOOR_RELEASE.name} on all nodes and then robustmq ctl cluster finalize, ${FULL_STOP}`
