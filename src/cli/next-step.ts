// SPDX-License-Identifier: Apache-2.0
// What an operator is told to do after a node was added or has got its vote, so that a cluster does not stay as it is unsafe.
import { hasAssignedId } from '#base/broker-node'
import type { NodeId } from '#base/port/peer-transport'
import { type ClusterPicture, lacksRole } from './cluster-look.ts'

const PROMOTE = 'robustmq ctl cluster promote'

/** 'node 2', 'nodes 2 and 3', 'nodes 2, 3 and 4' */
export function nodesInWords(nodes: readonly NodeId[]): string {
  const last = nodes.at(-1)
  return nodes.length === 1 ? `node ${last}` : `nodes ${nodes.slice(0, -1).join(', ')} and ${last}`
}

/** The group of the metadata stands for all: commands treat them alike. */
export function stepAfterAdd(picture: ClusterPicture, added: NodeId): string {
  if (lacksRole(picture, added, 'meta')) return 'It gets its votes in the logs without being promoted'
  const [metadata] = picture.groups
  const { voters = [] } = metadata ?? {}
  const learners = (metadata?.learners ?? []).filter((node) => !lacksRole(picture, node, 'meta') && !hasAssignedId(node))
  if (learners.length === 0) return 'It has its votes already'
  if (learners.length > 1 || voters.length % 2 === 0)
    return `To give ${learners.length === 1 ? 'it its vote' : `${nodesInWords(learners)} their votes in one change`}: ${PROMOTE} ${learners.join(' ')}`
  if (voters.length === 1)
    return `Add a third node before you give it a vote, since of two voters either stops the other. Then give both their votes in one change: ${PROMOTE} ${learners[0]} NODE`
  return `It does its work without a vote. One (${PROMOTE} ${learners[0]}) makes the cluster safer only together with that of one more node`
}

/** '' when all is well. */
export function stepAfterPromote({ groups: [metadata] }: ClusterPicture): string {
  return metadata?.voters.length === 2 ? '. When either of the two voters stops, so does the cluster: add a third node, and promote it' : ''
}
