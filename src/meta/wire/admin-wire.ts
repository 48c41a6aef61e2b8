// SPDX-License-Identifier: Apache-2.0
// Method names of the MetaAdmin service, and conversions for the messages of meta.proto that differ from the client types.
import type { NodeId } from '#base/port/peer-transport'
import { MOVE_PHASES, type ReplicaMove } from '#contract/client/cluster/replica-directory'
import type { KnownNode, MemberChange, MembershipStatus, MetaMembers } from '#contract/client/meta-admin-client'
import * as proto from '#contract/proto/generated/meta'
import { unknownValue } from '#contract/proto/message-codec'

export const ADMIN_SERVICE = 'MetaAdmin'
export const ADMIN_METHOD = Object.freeze({
  status: 'status',
  assignments: 'assignments',
  moves: 'moves',
  upgrade: 'upgrade',
  memoryContents: 'memoryContents',
  changeMembers: 'changeMembers',
  transferLeadership: 'transferLeadership',
  members: 'members',
  numbers: 'numbers',
  standing: 'standing',
  setAddress: 'setAddress',
  removeAddress: 'removeAddress',
  dropLog: 'dropLog',
  admitBroker: 'admitBroker',
  drain: 'drain',
})

const CHANGES: readonly MemberChange[] = ['addLearner', 'promote', 'remove']
const MEMBERSHIP_STATUSES: readonly MembershipStatus[] = ['member', 'removed', 'stranger']
const DRAIN_REASONS: readonly KnownNode['drained'][] = [undefined, 'operator', 'outage']

export interface ChangeMembersRequest {
  readonly group: number
  readonly change: MemberChange
  readonly nodes: readonly NodeId[]
}

export const encodeChangeMembers = ({ group, change, nodes }: ChangeMembersRequest): Buffer =>
  proto.ChangeMembersRequest.encode({ group, kind: CHANGES.indexOf(change) + 1, nodes })

export function decodeChangeMembers(message: Buffer): ChangeMembersRequest {
  const { group, kind, nodes } = proto.ChangeMembersRequest.decode(message)
  const change = CHANGES[kind - 1]
  if (change === undefined) throw unknownValue('membership change', kind)
  return { group, change, nodes }
}

export function encodeMembersReply({ health, ...reply }: MetaMembers): Buffer {
  const known = health?.known?.map(({ drained, isAlive, ...node }) => ({
    ...node,
    drained: DRAIN_REASONS.indexOf(drained),
    alive: isAlive,
  }))
  return proto.MembersReply.encode({ ...reply, ...health, known })
}

export function decodeMembersReply(message: Buffer): MetaMembers {
  const { roles, unready, zones, known: nodes, release, commit, build, ...reply } = proto.MembersReply.decode(message)
  if (roles.length === 0) return reply
  const known = nodes.map(({ drained, alive, ...node }) => ({ ...node, drained: DRAIN_REASONS[drained], isAlive: alive }))
  return {
    ...reply,
    health: { roles, unready, ...(zones.length > 0 && { zones }), ...(build !== '' && { release, commit, build, known }) },
  }
}

export const encodeMovesReply = (moves: readonly ReplicaMove[]): Buffer =>
  proto.MovesReply.encode({ moves: moves.map((move) => ({ ...move, phase: MOVE_PHASES.indexOf(move.phase) + 1 })) })

export const decodeMovesReply = (message: Buffer): readonly ReplicaMove[] =>
  proto.MovesReply.decode(message).moves.map((move) => {
    const phase = MOVE_PHASES[move.phase - 1]
    if (phase === undefined) throw unknownValue('phase of a move', move.phase)
    return { ...move, phase }
  })

export const encodeNumbersReply = (numbers: ReadonlyMap<string, number>): Buffer =>
  proto.NumbersReply.encode({ numbers: Array.from(numbers, ([key, value]) => ({ key, value })) })

export const decodeNumbersReply = (message: Buffer): ReadonlyMap<string, number> =>
  new Map(proto.NumbersReply.decode(message).numbers.map(({ key, value }) => [key, value]))

export const encodeMembershipReply = (status: MembershipStatus): Buffer =>
  proto.StandingReply.encode({ standing: MEMBERSHIP_STATUSES.indexOf(status) + 1 })

export function decodeMembershipReply(message: Buffer): MembershipStatus {
  const code = proto.StandingReply.decode(message).standing
  const status = MEMBERSHIP_STATUSES[code - 1]
  if (status === undefined) throw unknownValue('membership status', code)
  return status
}
