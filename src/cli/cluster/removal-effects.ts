// SPDX-License-Identifier: Apache-2.0
// What the removal of a node does to the copies of messages and metadata.
import { isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import type { Effect } from '#contract/change/effect'
import type { ClusterStatus, GroupSummary } from './cluster-inspector.ts'
import { describeGroups, groupsWithVoteOf, isLog } from './managed-groups.ts'

/** `lost` are the logs that are discarded, because they have no quorum without the node. */
export function removalEffects(node: NodeId, status: ClusterStatus, lost: readonly GroupSummary[]): readonly Effect[] {
  const effects: Effect[] = []
  if (lost.length > 0)
    effects.push({ kind: 'data-loss', message: `the messages that depend on node ${node} are discarded, in ${describeGroups(lost)}` })
  const engines = status.nodes.filter(
    ({ node: other, knownRoles, roles = knownRoles }) => other !== node && !isBrokerNode(other) && roles?.includes('engine') !== false,
  ).length
  const discarded = new Set(lost)
  const reduced = groupsWithVoteOf(node, status).filter((log) => isLog(log) && !discarded.has(log) && log.voters.length > engines)
  if (reduced.length > 0)
    effects.push({
      kind: 'fewer-copies',
      message: `no engine can replace node ${node}, so messages keep at most ${copies(engines)} in ${describeGroups(reduced)}`,
    })
  const voters = status.groups[0]?.voters ?? []
  if (voters.includes(node)) {
    const tolerance = voters.length <= 3 ? ', so the cluster stops if one more voter fails' : ''
    effects.push({
      kind: 'fewer-copies',
      message: `the metadata keeps ${copies(voters.length - 1)} instead of ${voters.length}${tolerance}`,
    })
  }
  return effects
}

const copies = (count: number): string => (count === 1 ? '1 copy' : `${count} copies`)
