// SPDX-License-Identifier: Apache-2.0
// Logs follow the members of the metadata by themselves. A command waits for them, so that what it has promised holds for messages too.
import type { NodeId } from '#base/port/peer-transport'
import { type ClusterPicture, type GroupPicture, isMember, lacksRole, mayHave } from './cluster-look.ts'

export const isLog = ({ votesMax }: Pick<GroupPicture, 'votesMax'>): boolean => votesMax > 0

/** Only engines vote in logs. */
export const mayVote = (picture: ClusterPicture, node: NodeId, log: GroupPicture): boolean =>
  mayHave(picture, node, log) && !lacksRole(picture, node, 'engine')

/** Those that an operator changes. */
export const changedGroups = ({ groups }: ClusterPicture): readonly GroupPicture[] => groups.filter((group) => !isLog(group))

/** Logs that do not have a node yet. One whose voters are away takes it in when they are back: that is not waited for. */
export const logsWithout = (node: NodeId, picture: ClusterPicture): readonly GroupPicture[] =>
  picture.groups.filter((group) => isLog(group) && !isMember(group, node) && mayHave(picture, node, group) && canDecide(group, picture))

/** Logs in which fewer nodes vote than are to. */
export function logsShortOfVotes(picture: ClusterPicture): readonly GroupPicture[] {
  const able = (log: GroupPicture): number => (picture.groups[0]?.voters ?? []).filter((node) => mayVote(picture, node, log)).length
  return picture.groups.filter((log) => isLog(log) && log.voters.length < Math.min(log.votesMax, able(log)) && canDecide(log, picture))
}

/** Logs in which a node votes still. */
export const logsWithVoteOf = (node: NodeId, { groups }: ClusterPicture): readonly GroupPicture[] =>
  groups.filter((group) => isLog(group) && group.voters.includes(node))

/** Whether a majority of the voters answers. A meta-only founder is a voter of new stripes in name only. */
export function canDecide(log: GroupPicture, picture: ClusterPicture): boolean {
  const answering = log.voters.filter(
    (voter) => picture.nodes.find(({ node }) => node === voter)?.problem === undefined && mayHave(picture, voter, log),
  )
  return answering.length > log.voters.length / 2
}
