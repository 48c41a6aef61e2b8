// SPDX-License-Identifier: Apache-2.0
// Predicates on the groups whose membership the cluster manages: the logs, and the data and offset groups. Commands
// change the root group and wait for these, so that a completed change also covers messages and sessions.
import { isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { type ClusterStatus, canHost, type GroupSummary, isMember, lacksRole, type NodeSummary } from './cluster-inspector.ts'

export const isLog = ({ votesMax }: Pick<GroupSummary, 'votesMax'>): boolean => votesMax > 0

/** Only engines vote in logs. */
const mayVote = (status: ClusterStatus, node: NodeId, log: GroupSummary): boolean =>
  canHost(status, node, log) && !lacksRole(status, node, 'engine')

export const isManaged = (group: GroupSummary, status: ClusterStatus): boolean => isLog(group) || group !== status.groups[0]

/** The groups whose membership the operator changes directly. */
export const operatorGroups = (status: ClusterStatus): readonly GroupSummary[] => status.groups.filter((group) => !isManaged(group, status))

const managedGroups = (status: ClusterStatus): readonly GroupSummary[] => status.groups.filter((group) => isManaged(group, status))

export const isRunning = (node: NodeId, { nodes }: ClusterStatus): boolean =>
  nodes.some((other) => other.node === node && other.problem === undefined)

/** Before placement, a node belongs in every group that it can host. */
const belongsIn = (node: NodeId, group: GroupSummary, status: ClusterStatus): boolean =>
  canHost(status, node, group) && (group.assigned === undefined || isAssigned(group, node))

/** Groups that have yet to add the node. A group without a quorum adds it later and is not waited for. */
export const groupsWithout = (node: NodeId, status: ClusterStatus): readonly GroupSummary[] =>
  managedGroups(status).filter((group) => !isMember(group, node) && belongsIn(node, group, status) && hasQuorum(group, status))

/** Groups that have yet to remove the node. A group without a quorum is not waited for, unless the node votes there. */
export const groupsStillWith = (node: NodeId, status: ClusterStatus): readonly GroupSummary[] =>
  managedGroups(status).filter((group) => group.voters.includes(node) || (isMember(group, node) && hasQuorum(group, status)))

/** The number of voters that a group's replication factor and the available nodes allow. */
const votesDue = (group: GroupSummary, status: ClusterStatus): number =>
  group.assigned?.voters.length ??
  Math.min(group.votesMax, (status.groups[0]?.voters ?? []).filter((node) => mayVote(status, node, group)).length)

export const underReplicatedGroups = (status: ClusterStatus): readonly GroupSummary[] =>
  managedGroups(status).filter((group) => group.voters.length < votesDue(group, status) && hasQuorum(group, status))

/** Finds a node that the placement has chosen as a voter and that is yet to be promoted. That may depend on all other chosen nodes. */
export function unpromotedVoter(group: GroupSummary, status: ClusterStatus): NodeId | undefined {
  const chosen = group.assigned?.voters ?? []
  const isReachable = chosen.every((node) => isRunning(node, status) && canHost(status, node, group))
  return isReachable && isManaged(group, status) ? chosen.find((node) => !group.voters.includes(node)) : undefined
}

export const groupsWithVoteOf = (node: NodeId, status: ClusterStatus): readonly GroupSummary[] =>
  managedGroups(status).filter(({ voters }) => voters.includes(node))

/**
 * The logs in which an engine without the meta role would vote forever, because all other engines already do. A node with that role
 * loses its votes when it is demoted, even without a successor.
 */
export function logsWithoutSuccessor(node: NodeId, status: ClusterStatus): readonly GroupSummary[] {
  if (status.groups[0]?.voters.includes(node) === true && !lacksRole(status, node, 'meta')) return []
  const hasSuccessor = (log: GroupSummary): boolean =>
    status.nodes.filter(({ node: other }) => other !== node && !isBrokerNode(other) && mayVote(status, other, log)).length >=
    votesDue(log, status)
  const keepsVote = (log: GroupSummary): boolean => log.assigned?.voters.includes(node) === true && hasQuorum(log, status)
  return groupsWithVoteOf(node, status).filter((log) => isLog(log) && keepsVote(log) && !hasSuccessor(log))
}

/** Whether running nodes are going to take over a drained node's vote or replica. */
export function isReplaceable(node: NodeId, group: GroupSummary, status: ClusterStatus): boolean {
  const { assigned, voters, votesMax } = group
  const runs = (other: NodeId): boolean => isRunning(other, status)
  if (assigned === undefined) {
    const others = status.nodes.filter(
      ({ node: other }) => other !== node && !isBrokerNode(other) && runs(other) && mayVote(status, other, group),
    )
    return isLog(group) && voters.includes(node) && others.length >= votesMax
  }
  if (voters.includes(node))
    return !assigned.voters.includes(node) && assigned.voters.every((other) => voters.includes(other) || runs(other))
  const hosts = [...assigned.voters, ...assigned.learners]
  return isMember(group, node) && !hosts.includes(node) && hosts.every(runs) && hasQuorum(group, status)
}

const isAssigned = ({ assigned }: GroupSummary, node: NodeId): boolean =>
  assigned !== undefined && (assigned.voters.includes(node) || assigned.learners.includes(node))

/** The groups that a drained node should leave: the logs in which it votes, and those that are placed elsewhere. */
export const groupsToLeave = (node: NodeId, status: ClusterStatus): readonly GroupSummary[] =>
  managedGroups(status).filter(
    (group) => (isLog(group) && group.voters.includes(node)) || (isMember(group, node) && !isAssigned(group, node)),
  )

/** Whether a silent node may hold up a move: the group has no quorum without it, or it may be the target. */
export function isNeededToMove({ node, knownRoles }: NodeSummary, group: GroupSummary, status: ClusterStatus): boolean {
  if (group.voters.includes(node)) return !hasQuorum(group, status)
  return isAssigned(group, node) || (isLog(group) && !isBrokerNode(node) && knownRoles?.includes('engine') !== false)
}

/** Whether a quorum of voters is reachable. A meta-only founder is listed as a voter of new stripes but does not count. */
export function hasQuorum(log: GroupSummary, status: ClusterStatus): boolean {
  const answering = log.voters.filter(
    (voter) => status.nodes.find(({ node }) => node === voter)?.problem === undefined && canHost(status, voter, log),
  )
  return answering.length > log.voters.length / 2
}

export const describeGroups = (groups: readonly GroupSummary[]): string =>
  groups.length === 1 ? `group ${groups[0]?.group}` : `${groups.length} groups, such as group ${groups[0]?.group}`

/** 'node 2', 'nodes 2 and 3', 'nodes 2, 3 and 4' */
export function describeNodes(nodes: readonly NodeId[]): string {
  const last = nodes.at(-1)
  return nodes.length === 1 ? `node ${last}` : `nodes ${nodes.slice(0, -1).join(', ')} and ${last}`
}
