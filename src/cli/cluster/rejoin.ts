// SPDX-License-Identifier: Apache-2.0
// The preconditions and completion checks for rejoining a node under its old id (D-051).
import { hasAssignedId } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { lostNodeAdvice } from '#base/recovery-advice'
import { appliedBy, type ClusterStatus, type GroupSummary, isMember } from './cluster-inspector.ts'
import { hasQuorum, isLog, isRunning } from './managed-groups.ts'

/** Why the node cannot rejoin now; undefined when it can. */
export function rejoinObjection(node: NodeId, status: ClusterStatus): string | undefined {
  if (hasAssignedId(node)) return `the cluster assigned the id ${node}, and does not reuse it. ${lostNodeAdvice(node)}`
  if (!status.nodes.some((other) => other.node === node && other.address !== ''))
    return `node ${node} is not a member. To add it: robustmq ctl cluster add ${node} HOST:PORT`
  const stuck = status.groups.find((group) => !isLog(group) && !hasQuorum(group, status))
  if (stuck === undefined) return undefined
  const silent = stuck.voters.filter((voter) => !isRunning(voter, status)).join(', ')
  return `group ${stuck.group} has no quorum, since these voters do not answer: ${silent}. Start those that have their data; if too few do, see robustmq recover`
}

/** Describes what the node must still catch up on to reach the group's state `before`; undefined once it has. */
export function remainingCatchUp(
  group: GroupSummary,
  node: NodeId,
  before: GroupSummary | undefined,
  now: ClusterStatus,
): string | undefined {
  const isExpected = isMember(group, node) || group.assigned?.voters.includes(node) === true
  if (before === undefined || !isExpected || !hasQuorum(group, now)) return undefined
  const own = now.nodes.find((other) => other.node === node)
  if (own?.problem !== undefined) return `node ${node} does not answer yet: start it`
  const applied = appliedBy(own, group.group) ?? 0
  if (applied < before.commit) return `node ${node} has applied ${applied} of ${before.commit} entries`
  const isShort =
    before.voters.includes(node) && group.voters.length < Math.min(group.assigned?.voters.length ?? group.votesMax, before.voters.length)
  return isShort ? `node ${node} is still fetching older messages` : undefined
}
