// SPDX-License-Identifier: Apache-2.0
// The messages of the service MetaAdmin, after contract/proto/meta.proto. Decoders throw invalid.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { MemberChange, MetaGroupStatus, MetaMember, MetaMembers, Standing } from '#contract/client/meta-admin-client'
import { ProtoFields, ProtoWriter } from './proto-fields.ts'

export const ADMIN_SERVICE = 'MetaAdmin'
export const ADMIN_METHOD = Object.freeze({
  status: 'status',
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
const STANDINGS: readonly Standing[] = ['member', 'removed', 'stranger']

export interface ChangeMembersRequest {
  readonly group: number
  readonly change: MemberChange
  readonly nodes: readonly NodeId[]
}

export interface TransferLeadershipRequest {
  readonly group: number
  readonly to: NodeId
}

export interface SetAddressRequest {
  readonly node: NodeId
  readonly address: string
}

export const encodeStatusReply = (groups: readonly MetaGroupStatus[]): Buffer => new ProtoWriter().messages(1, groups, encodeGroup).take()

export const decodeStatusReply = (message: Buffer): readonly MetaGroupStatus[] => new ProtoFields(message).messages(1, decodeGroup)

export function encodeChangeMembers({ group, change, nodes }: ChangeMembersRequest): Buffer {
  const writer = new ProtoWriter().number(1, group).number(2, CHANGES.indexOf(change) + 1)
  for (const node of nodes) writer.optionalNumber(3, node)
  return writer.take()
}

export function decodeChangeMembers(message: Buffer): ChangeMembersRequest {
  const fields = new ProtoFields(message)
  const change = CHANGES[fields.number(2) - 1]
  if (change === undefined)
    throw new PlatformError(ERROR_CODES.invalid, `${fields.number(2)} is no change of members; run versions that go together`)
  return { group: fields.number(1), change, nodes: fields.numbers(3) }
}

export const encodeTransferLeadership = ({ group, to }: TransferLeadershipRequest): Buffer =>
  new ProtoWriter().number(1, group).number(2, to).take()

export function decodeTransferLeadership(message: Buffer): TransferLeadershipRequest {
  const fields = new ProtoFields(message)
  return { group: fields.number(1), to: fields.number(2) }
}

export const encodeMembersReply = ({ clusterVersion, members, health }: MetaMembers): Buffer =>
  new ProtoWriter()
    .number(1, clusterVersion)
    .messages(2, members, encodeMember)
    .messages(3, health?.roles ?? [], (role) => Buffer.from(role))
    .messages(4, health?.unready ?? [], (reason) => Buffer.from(reason))
    .take()

export function decodeMembersReply(message: Buffer): MetaMembers {
  const fields = new ProtoFields(message)
  const health = { roles: fields.messages(3, String), unready: fields.messages(4, String) }
  return { clusterVersion: fields.number(1), members: fields.messages(2, decodeMember), ...(health.roles.length > 0 && { health }) }
}

export const encodeNumbersReply = (numbers: ReadonlyMap<string, number>): Buffer =>
  new ProtoWriter().messages(1, [...numbers], ([key, value]) => new ProtoWriter().text(1, key).number(2, value).take()).take()

export const decodeNumbersReply = (message: Buffer): ReadonlyMap<string, number> =>
  new Map(
    new ProtoFields(message).messages(1, (number): readonly [string, number] => {
      const fields = new ProtoFields(number)
      return [fields.text(1), fields.number(2)]
    }),
  )

export const encodeStanding = (node: NodeId): Buffer => new ProtoWriter().number(1, node).take()

export const decodeStanding = (message: Buffer): NodeId => new ProtoFields(message).number(1)

export const encodeStandingReply = (standing: Standing): Buffer => new ProtoWriter().number(1, STANDINGS.indexOf(standing) + 1).take()

export function decodeStandingReply(message: Buffer): Standing {
  const number = new ProtoFields(message).number(1)
  const standing = STANDINGS[number - 1]
  if (standing === undefined)
    throw new PlatformError(ERROR_CODES.invalid, `${number} is no standing of a node; run versions that go together`)
  return standing
}

export const encodeSetAddress = ({ node, address }: SetAddressRequest): Buffer => new ProtoWriter().number(1, node).text(2, address).take()

export function decodeSetAddress(message: Buffer): SetAddressRequest {
  const fields = new ProtoFields(message)
  return { node: fields.number(1), address: fields.text(2) }
}

export const encodeDrain = (node: NodeId, isDrained: boolean): Buffer =>
  new ProtoWriter().number(1, node).number(2, Number(isDrained)).take()

export function decodeDrain(message: Buffer): { readonly node: NodeId; readonly isDrained: boolean } {
  const fields = new ProtoFields(message)
  return { node: fields.number(1), isDrained: fields.number(2) === 1 }
}

export const encodeAdmitBroker = (address: string): Buffer => new ProtoWriter().text(1, address).take()

export const decodeAdmitBroker = (message: Buffer): string => new ProtoFields(message).text(1)

export const encodeAdmitBrokerReply = (node: NodeId): Buffer => new ProtoWriter().number(1, node).take()

export const decodeAdmitBrokerReply = (message: Buffer): NodeId => new ProtoFields(message).number(1)

export const encodeRemoveAddress = (node: NodeId): Buffer => new ProtoWriter().number(1, node).take()

export const decodeRemoveAddress = (message: Buffer): NodeId => new ProtoFields(message).number(1)

export const encodeDropLog = (group: number): Buffer => new ProtoWriter().number(1, group).take()

export const decodeDropLog = (message: Buffer): number => new ProtoFields(message).number(1)

const encodeMember = ({ node, address, programVersion }: MetaMember): Buffer =>
  new ProtoWriter().number(1, node).text(2, address).number(3, programVersion).take()

function decodeMember(message: Buffer): MetaMember {
  const fields = new ProtoFields(message)
  return { node: fields.number(1), address: fields.text(2), programVersion: fields.number(3) }
}

function encodeGroup({ group, role, term, leader, commit, applied, voters, learners, votesMax, partial }: MetaGroupStatus): Buffer {
  const writer = new ProtoWriter().number(1, group).text(2, role).number(3, term).number(4, leader).number(5, commit).number(6, applied)
  for (const node of voters) writer.optionalNumber(7, node)
  for (const node of learners) writer.optionalNumber(8, node)
  writer.optionalNumber(9, votesMax)
  for (const node of partial) writer.optionalNumber(10, node)
  return writer.take()
}

function decodeGroup(message: Buffer): MetaGroupStatus {
  const fields = new ProtoFields(message)
  return {
    group: fields.number(1),
    role: fields.text(2),
    term: fields.number(3),
    leader: fields.number(4),
    commit: fields.number(5),
    applied: fields.number(6),
    voters: fields.numbers(7),
    learners: fields.numbers(8),
    votesMax: fields.number(9),
    partial: fields.numbers(10),
  }
}
