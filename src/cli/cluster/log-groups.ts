// SPDX-License-Identifier: Apache-2.0
// Predicates on the Raft groups of message logs. Their membership follows the metadata group's automatically; commands wait for it, so
// that a completed change also covers messages.
import type { NodeId } from '#base/port/peer-transport'
import { type ClusterStatus, canHost, type GroupSummary, isMember, lacksRole } from './cluster-inspector.ts'

export const isLog = ({ votesMax }: Pick<GroupSummary, 'votesMax'>): boolean => votesMax > 0

/** Only engines vote in logs. */
export const mayVote = (status: ClusterStatus, node: NodeId, log: GroupSummary): boolean =>
  canHost(status, node, log) && !lacksRole(status, node, 'engine')

/** The metadata groups, whose membership the operator changes directly. */
export const metadataGroups = ({ groups }: ClusterStatus): readonly GroupSummary[] => groups.filter((group) => !isLog(group))

/** Logs that have yet to add the node. A log without a quorum adds it later and is not waited for. */
export const logsWithout = (node: NodeId, status: ClusterStatus): readonly GroupSummary[] =>
  status.groups.filter((group) => isLog(group) && !isMember(group, node) && canHost(status, node, group) && hasQuorum(group, status))

/** Logs with fewer voters than their replication factor and the available engines allow. */
export function underReplicatedLogs(status: ClusterStatus): readonly GroupSummary[] {
  const able = (log: GroupSummary): number => (status.groups[0]?.voters ?? []).filter((node) => mayVote(status, node, log)).length
  return status.groups.filter((log) => isLog(log) && log.voters.length < Math.min(log.votesMax, able(log)) && hasQuorum(log, status))
}

export const logsWithVoteOf = (node: NodeId, { groups }: ClusterStatus): readonly GroupSummary[] =>
  groups.filter((group) => isLog(group) && group.voters.includes(node))

/** Whether a quorum of voters is reachable. A meta-only founder is listed as a voter of new stripes but does not count. */
export function hasQuorum(log: GroupSummary, status: ClusterStatus): boolean {
  const answering = log.voters.filter(
    (voter) => status.nodes.find(({ node }) => node === voter)?.problem === undefined && canHost(status, voter, log),
  )
  return answering.length > log.voters.length / 2
}
