// SPDX-License-Identifier: Apache-2.0
// Predicates on the Raft groups of message logs. Their membership follows the metadata group's automatically; commands wait for it, so
// that a completed change also covers messages.
import type { NodeId } from '#base/port/peer-transport'
import { type ClusterPicture, type GroupPicture, isMember, lacksRole, mayHave } from './cluster-look.ts'

export const isLog = ({ votesMax }: Pick<GroupPicture, 'votesMax'>): boolean => votesMax > 0

/** Only engines vote in logs. */
export const mayVote = (picture: ClusterPicture, node: NodeId, log: GroupPicture): boolean =>
  mayHave(picture, node, log) && !lacksRole(picture, node, 'engine')

/** The metadata groups, whose membership the operator changes directly. */
export const changedGroups = ({ groups }: ClusterPicture): readonly GroupPicture[] => groups.filter((group) => !isLog(group))

/** Logs that have yet to add the node. A log without a quorum adds it later and is not waited for. */
export const logsWithout = (node: NodeId, picture: ClusterPicture): readonly GroupPicture[] =>
  picture.groups.filter((group) => isLog(group) && !isMember(group, node) && mayHave(picture, node, group) && canDecide(group, picture))

/** Logs with fewer voters than their replication factor and the available engines allow. */
export function logsShortOfVotes(picture: ClusterPicture): readonly GroupPicture[] {
  const able = (log: GroupPicture): number => (picture.groups[0]?.voters ?? []).filter((node) => mayVote(picture, node, log)).length
  return picture.groups.filter((log) => isLog(log) && log.voters.length < Math.min(log.votesMax, able(log)) && canDecide(log, picture))
}

export const logsWithVoteOf = (node: NodeId, { groups }: ClusterPicture): readonly GroupPicture[] =>
  groups.filter((group) => isLog(group) && group.voters.includes(node))

/** Whether a quorum of voters is reachable. A meta-only founder is listed as a voter of new stripes but does not count. */
export function canDecide(log: GroupPicture, picture: ClusterPicture): boolean {
  const answering = log.voters.filter(
    (voter) => picture.nodes.find(({ node }) => node === voter)?.problem === undefined && mayHave(picture, voter, log),
  )
  return answering.length > log.voters.length / 2
}
