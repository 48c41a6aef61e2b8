// SPDX-License-Identifier: Apache-2.0
// The preconditions and completion checks for rejoining a node under its old id (D-051).
import { hasAssignedId } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { lostNodeAdvice } from '#base/recovery-advice'
import { REJOIN_SINCE } from '#contract/client/cluster/rejoin-client'
import { type ClusterStatus, type GroupSummary, isMember } from './cluster-inspector.ts'
import { hasQuorum, isLog, metadataGroups } from './log-groups.ts'

export const isRunning = (node: NodeId, { nodes }: ClusterStatus): boolean =>
  nodes.some((other) => other.node === node && other.problem === undefined)

/** Why an id cannot be used for a new disk in this cluster; undefined when it can. */
export const reuseObjection = (node: NodeId, { clusterVersion }: ClusterStatus): string | undefined =>
  clusterVersion >= REJOIN_SINCE
    ? undefined
    : `node ${node} was a member before, and its id can be reused only when all members are upgraded. If it is the last one that is not, ` +
      `run robustmq ctl cluster remove ${node}, then add it again; otherwise give the new node a node_id that was never used`

/** Why the node cannot rejoin now; undefined when it can. */
export function rejoinObjection(node: NodeId, status: ClusterStatus): string | undefined {
  if (hasAssignedId(node)) return `the cluster assigned the id ${node}, and does not reuse it. ${lostNodeAdvice(node)}`
  if (!status.nodes.some((other) => other.node === node && other.address !== ''))
    return `node ${node} is not a member. To add it: robustmq ctl cluster add ${node} HOST:PORT`
  const stuck = metadataGroups(status).find((group) => !hasQuorum(group, status))
  if (stuck === undefined) return reuseObjection(node, status)
  const silent = stuck.voters.filter((voter) => !isRunning(voter, status)).join(', ')
  return `group ${stuck.group} has no quorum, since these voters do not answer: ${silent}. Start those that have their data; if too few do, see robustmq recover`
}

/** Logs that have yet to remove the node. A log without a quorum is not waited for, unless the node votes there. */
export const logsStillWith = (node: NodeId, status: ClusterStatus): readonly GroupSummary[] =>
  status.groups.filter((log) => isLog(log) && (log.voters.includes(node) || (isMember(log, node) && hasQuorum(log, status))))

/** Describes what the node must still catch up on to reach the group's state `before`; undefined once it has. */
export function remainingCatchUp(
  group: GroupSummary,
  node: NodeId,
  before: GroupSummary | undefined,
  now: ClusterStatus,
): string | undefined {
  if (before === undefined || !isMember(group, node) || !hasQuorum(group, now)) return undefined
  const own = now.nodes.find((other) => other.node === node)
  if (own?.problem !== undefined) return `node ${node} does not answer yet: start it`
  const applied = own?.groups.find((some) => some.group === group.group)?.applied ?? 0
  if (applied < before.commit) return `node ${node} has applied ${applied} of ${before.commit} entries`
  const isShort = before.voters.includes(node) && group.voters.length < Math.min(group.votesMax, before.voters.length)
  return isShort ? `node ${node} is still fetching older messages` : undefined
}
