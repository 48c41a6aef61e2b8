// SPDX-License-Identifier: Apache-2.0
// Advises the operator after `add` and `promote`, so that the cluster is not left without fault tolerance.
import { hasAssignedId } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { type ClusterStatus, lacksRole } from './cluster-inspector.ts'

const PROMOTE = 'robustmq ctl cluster promote'

/** 'node 2', 'nodes 2 and 3', 'nodes 2, 3 and 4' */
export function describeNodes(nodes: readonly NodeId[]): string {
  const last = nodes.at(-1)
  return nodes.length === 1 ? `node ${last}` : `nodes ${nodes.slice(0, -1).join(', ')} and ${last}`
}

/** Looks only at the root metadata group, because commands change all metadata groups alike. */
export function stepAfterAdd(status: ClusterStatus, added: NodeId): string {
  if (lacksRole(status, added, 'meta')) return 'It gets its votes in the logs without being promoted'
  const [metadata] = status.groups
  const { voters = [] } = metadata ?? {}
  const learners = (metadata?.learners ?? []).filter((node) => !lacksRole(status, node, 'meta') && !hasAssignedId(node))
  if (learners.length === 0) return 'It is already a voter'
  if (learners.length > 1 || voters.length % 2 === 0)
    return `To promote ${learners.length === 1 ? 'it' : `${describeNodes(learners)} in one change`}: ${PROMOTE} ${learners.join(' ')}`
  if (voters.length === 1)
    return `Add a third node first, because two voters tolerate no failure. Then promote both in one change: ${PROMOTE} ${learners[0]} NODE`
  return `It works as a learner. Promoting it (${PROMOTE} ${learners[0]}) improves fault tolerance only together with one more node`
}

/** Returns '' if no further step is needed. */
export function stepAfterPromote({ groups: [metadata] }: ClusterStatus): string {
  return metadata?.voters.length === 2 ? '. When either of the two voters stops, so does the cluster: add a third node, and promote it' : ''
}
