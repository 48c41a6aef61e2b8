// SPDX-License-Identifier: Apache-2.0
// The rule of a cluster without a placement table, which is either new or has the data of an early release: every node
// replicates every group that its roles use, and a log's voters follow from its id. Also derives the first assignments from that rule.
import { hasLogs, isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { type GroupPlacement, roundRobin } from '#raft'
import type { NodeProfiles } from '../node-profiles.ts'
import { type Assignment, firstAssignment } from './assignment.ts'
import { COPIES_MIN, type Host, repair } from './balancer.ts'
import type { KnownGroup } from './placement-table.ts'

type Nodes = Pick<NodeProfiles, 'members' | 'rolesOf' | 'hostsFor' | 'metaReplicas'>

/** The members that replicate a group without an assignment. */
export const followersOf = (kind: KnownGroup['kind'], nodes: Nodes): readonly NodeId[] =>
  nodes.members().filter((node) => kind === 'meta' || hasLogs(nodes.rolesOf(node)))

/** The possible hosts of a group in order of preference: rotated by the group id, with drained nodes and non-voters last. */
export function rotationOf({ id, kind }: KnownGroup, nodes: Nodes): readonly NodeId[] {
  const hosts = nodes.hostsFor(kind)
  const voters = hosts.filter(({ mayVote }) => mayVote)
  return [...new Set([...rotate(voters, id), ...rotate(hosts, id)])]
}

/** The target membership of a log. Leaders of all releases must agree on it. */
export function rotatedPlacement(group: number, votesMax: number, nodes: Nodes): GroupPlacement {
  const engines = nodes.hostsFor('log')
  const eligible = engines.filter(({ mayVote }) => mayVote)
  const candidates = rotate(eligible, group)
  const staying = eligible.filter(({ isDrained }) => !isDrained).length
  const copies = Math.max(votesMax, COPIES_MIN)
  const wanted = [...candidates.slice(0, copies), ...rotate(engines, group).slice(0, copies)]
  const fullReplicas = engines.filter(({ id, keepsAll }) => keepsAll || wanted.includes(id)).map(({ id }) => id)
  const followers = followersOf('log', nodes)
  const partialReplicas = followers.filter((node) => !isBrokerNode(node) && !fullReplicas.includes(node))
  return { candidates: staying < votesMax ? candidates : candidates.slice(0, staying), followers, votesMax, fullReplicas, partialReplicas }
}

/** Keeps the group where the rotation has put it. Any other follower may still be a member, and so is listed as leaving. */
export function adopt(group: KnownGroup, nodes: Nodes): Assignment {
  const { id, kind, founders } = group
  const replicas = kind === 'meta' ? nodes.metaReplicas() : (founders?.replicas ?? COPIES_MIN)
  const counts = { id, replicas, ...(founders?.copies && { copies: founders.copies }) }
  const { voters, learners } = repair({ ...counts, voters: rotationOf(group, nodes), learners: [], leaving: [] }, nodes.hostsFor(kind))
  const leaving = followersOf(kind, nodes).filter((node) => !isBrokerNode(node) && !voters.includes(node) && !learners.includes(node))
  return { ...firstAssignment({ ...counts, voters, learners, leaving }), ...(group.isInitialStripe && { pool: group.pool }) }
}

function rotate(hosts: readonly Host[], group: number): readonly NodeId[] {
  const drained = hosts.filter(({ isDrained }) => isDrained).map(({ id }) => id)
  const rotated = roundRobin(
    hosts.map(({ id }) => id),
    group,
  )
  return [...rotated.filter((node) => !drained.includes(node)), ...rotated.filter((node) => drained.includes(node))]
}
