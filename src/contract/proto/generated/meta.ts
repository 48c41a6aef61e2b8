// SPDX-License-Identifier: Apache-2.0
// Generated from meta.proto by `npm run proto`. Do not edit.
// biome-ignore-all format: two generated lines per message
import { ProtoFile } from '../message-codec.ts'

const file = new ProtoFile()

export interface Item { readonly key: Buffer; readonly value: Buffer; readonly createRevision: number; readonly modRevision: number; readonly version: number }
export const Item = file.define<Item>('Item', { key: {"id":1,"type":"bytes"}, value: {"id":2,"type":"bytes"}, createRevision: {"id":3,"type":"uint64"}, modRevision: {"id":4,"type":"uint64"}, version: {"id":5,"type":"uint64"} })
export interface GetRequest { readonly key: Buffer; readonly stale: boolean }
export const GetRequest = file.define<GetRequest>('GetRequest', { key: {"id":1,"type":"bytes"}, stale: {"id":2,"type":"bool"} })
export interface GetReply { readonly revision: number; readonly item: Item | undefined }
export const GetReply = file.define<GetReply>('GetReply', { revision: {"id":1,"type":"uint64"}, item: {"id":2,"type":"Item","options":{"has_presence":true}} })
export interface RangeRequest { readonly gte: Buffer; readonly lt: Buffer | undefined; readonly limit: number; readonly keysOnly: boolean; readonly stale: boolean }
export const RangeRequest = file.define<RangeRequest>('RangeRequest', { gte: {"id":1,"type":"bytes"}, lt: {"id":2,"type":"bytes","options":{"has_presence":true}}, limit: {"id":3,"type":"uint64"}, keysOnly: {"id":4,"type":"bool"}, stale: {"id":5,"type":"bool"} })
export interface RangeReply { readonly revision: number; readonly items: readonly Item[]; readonly more: boolean }
export const RangeReply = file.define<RangeReply>('RangeReply', { revision: {"id":1,"type":"uint64"}, items: {"id":2,"type":"Item","rule":"repeated"}, more: {"id":3,"type":"bool"} })
export interface Compare { readonly key: Buffer; readonly revision: number | undefined; readonly value: Buffer | undefined }
export const Compare = file.define<Compare>('Compare', { key: {"id":1,"type":"bytes"}, revision: {"id":2,"type":"uint64","options":{"has_presence":true}}, value: {"id":3,"type":"bytes","options":{"has_presence":true}} })
export interface Action { readonly kind: number; readonly key: Buffer; readonly value: Buffer; readonly lt: Buffer | undefined }
export const Action = file.define<Action>('Action', { kind: {"id":1,"type":"uint32"}, key: {"id":2,"type":"bytes"}, value: {"id":3,"type":"bytes"}, lt: {"id":4,"type":"bytes","options":{"has_presence":true}} })
export interface TransactRequest { readonly compares: readonly Compare[]; readonly success: readonly Action[]; readonly failure: readonly Action[]; readonly session: number; readonly sequence: number }
export const TransactRequest = file.define<TransactRequest>('TransactRequest', { compares: {"id":1,"type":"Compare","rule":"repeated"}, success: {"id":2,"type":"Action","rule":"repeated"}, failure: {"id":3,"type":"Action","rule":"repeated"}, session: {"id":4,"type":"uint64"}, sequence: {"id":5,"type":"uint64"} })
export interface ActionResult { readonly kind: number; readonly item: Item | undefined; readonly deleted: number }
export const ActionResult = file.define<ActionResult>('ActionResult', { kind: {"id":1,"type":"uint32"}, item: {"id":2,"type":"Item","options":{"has_presence":true}}, deleted: {"id":3,"type":"uint64"} })
export interface TransactReply { readonly succeeded: boolean; readonly revision: number; readonly results: readonly ActionResult[] }
export const TransactReply = file.define<TransactReply>('TransactReply', { succeeded: {"id":1,"type":"bool"}, revision: {"id":2,"type":"uint64"}, results: {"id":3,"type":"ActionResult","rule":"repeated"} })
export interface OpenSessionReply { readonly session: number }
export const OpenSessionReply = file.define<OpenSessionReply>('OpenSessionReply', { session: {"id":1,"type":"uint64"} })
export interface WatchRequest { readonly gte: Buffer; readonly lt: Buffer | undefined; readonly fromRevision: number; readonly previousValues: boolean }
export const WatchRequest = file.define<WatchRequest>('WatchRequest', { gte: {"id":1,"type":"bytes"}, lt: {"id":2,"type":"bytes","options":{"has_presence":true}}, fromRevision: {"id":3,"type":"uint64"}, previousValues: {"id":4,"type":"bool"} })
export interface Event { readonly kind: number; readonly item: Item; readonly previous: Item | undefined }
export const Event = file.define<Event>('Event', { kind: {"id":1,"type":"uint32"}, item: {"id":2,"type":"Item"}, previous: {"id":3,"type":"Item","options":{"has_presence":true}} })
export interface WatchMessage { readonly kind: number; readonly revision: number; readonly events: readonly Event[] }
export const WatchMessage = file.define<WatchMessage>('WatchMessage', { kind: {"id":1,"type":"uint32"}, revision: {"id":2,"type":"uint64"}, events: {"id":3,"type":"Event","rule":"repeated"} })
export interface GroupStatus { readonly group: number; readonly role: string; readonly term: number; readonly leader: number; readonly commit: number; readonly applied: number; readonly voters: readonly number[]; readonly learners: readonly number[]; readonly votesMax: number; readonly partial: readonly number[] }
export const GroupStatus = file.define<GroupStatus>('GroupStatus', { group: {"id":1,"type":"uint64"}, role: {"id":2,"type":"string"}, term: {"id":3,"type":"uint64"}, leader: {"id":4,"type":"uint64"}, commit: {"id":5,"type":"uint64"}, applied: {"id":6,"type":"uint64"}, voters: {"id":7,"type":"uint64","rule":"repeated","options":{"packed":false}}, learners: {"id":8,"type":"uint64","rule":"repeated","options":{"packed":false}}, votesMax: {"id":9,"type":"uint64"}, partial: {"id":10,"type":"uint64","rule":"repeated","options":{"packed":false}} })
export interface StatusReply { readonly groups: readonly GroupStatus[] }
export const StatusReply = file.define<StatusReply>('StatusReply', { groups: {"id":1,"type":"GroupStatus","rule":"repeated"} })
export interface GroupAssignment { readonly group: number; readonly replicas: number; readonly voters: readonly number[]; readonly learners: readonly number[]; readonly leaving: readonly number[] }
export const GroupAssignment = file.define<GroupAssignment>('GroupAssignment', { group: {"id":1,"type":"uint64"}, replicas: {"id":2,"type":"uint64"}, voters: {"id":3,"type":"uint64","rule":"repeated","options":{"packed":false}}, learners: {"id":4,"type":"uint64","rule":"repeated","options":{"packed":false}}, leaving: {"id":5,"type":"uint64","rule":"repeated","options":{"packed":false}} })
export interface AssignmentsReply { readonly groups: readonly GroupAssignment[] }
export const AssignmentsReply = file.define<AssignmentsReply>('AssignmentsReply', { groups: {"id":1,"type":"GroupAssignment","rule":"repeated"} })
export interface ReplicaMove { readonly group: number; readonly content: string; readonly source: number | undefined; readonly target: number | undefined; readonly leader: number | undefined; readonly phase: number; readonly totalBytes: number | undefined; readonly copiedBytes: number; readonly bytesPerSecond: number; readonly secondsLeft: number | undefined }
export const ReplicaMove = file.define<ReplicaMove>('ReplicaMove', { group: {"id":1,"type":"uint64"}, content: {"id":2,"type":"string"}, source: {"id":3,"type":"uint64","options":{"has_presence":true}}, target: {"id":4,"type":"uint64","options":{"has_presence":true}}, leader: {"id":5,"type":"uint64","options":{"has_presence":true}}, phase: {"id":6,"type":"uint32"}, totalBytes: {"id":7,"type":"uint64","options":{"has_presence":true}}, copiedBytes: {"id":8,"type":"uint64"}, bytesPerSecond: {"id":9,"type":"uint64"}, secondsLeft: {"id":10,"type":"uint64","options":{"has_presence":true}} })
export interface UpgradeReply { readonly message: string; readonly rollbackRisks: readonly string[] }
export const UpgradeReply = file.define<UpgradeReply>('UpgradeReply', { message: {"id":1,"type":"string"}, rollbackRisks: {"id":2,"type":"string","rule":"repeated"} })
export interface MemoryContentsRequest { readonly node: number }
export const MemoryContentsRequest = file.define<MemoryContentsRequest>('MemoryContentsRequest', { node: {"id":1,"type":"uint64"} })
export interface MemoryContentsReply { readonly queueMessages: number; readonly partitionRecords: number; readonly isComplete: boolean }
export const MemoryContentsReply = file.define<MemoryContentsReply>('MemoryContentsReply', { queueMessages: {"id":1,"type":"uint64"}, partitionRecords: {"id":2,"type":"uint64"}, isComplete: {"id":3,"type":"bool"} })
export interface MovesReply { readonly moves: readonly ReplicaMove[] }
export const MovesReply = file.define<MovesReply>('MovesReply', { moves: {"id":1,"type":"ReplicaMove","rule":"repeated"} })
export interface ChangeMembersRequest { readonly group: number; readonly kind: number; readonly nodes: readonly number[] }
export const ChangeMembersRequest = file.define<ChangeMembersRequest>('ChangeMembersRequest', { group: {"id":1,"type":"uint64"}, kind: {"id":2,"type":"uint32"}, nodes: {"id":3,"type":"uint64","rule":"repeated","options":{"packed":false}} })
export interface TransferLeadershipRequest { readonly group: number; readonly to: number }
export const TransferLeadershipRequest = file.define<TransferLeadershipRequest>('TransferLeadershipRequest', { group: {"id":1,"type":"uint64"}, to: {"id":2,"type":"uint64"} })
export interface Member { readonly node: number; readonly address: string; readonly programVersion: number }
export const Member = file.define<Member>('Member', { node: {"id":1,"type":"uint64"}, address: {"id":2,"type":"string"}, programVersion: {"id":3,"type":"uint64"} })
export interface NodeZone { readonly node: number; readonly zone: string }
export const NodeZone = file.define<NodeZone>('NodeZone', { node: {"id":1,"type":"uint64"}, zone: {"id":2,"type":"string"} })
export interface KnownNode { readonly node: number; readonly roles: readonly string[]; readonly build: string; readonly drained: number; readonly alive: boolean; readonly release: string; readonly commit: string }
export const KnownNode = file.define<KnownNode>('KnownNode', { node: {"id":1,"type":"uint64"}, roles: {"id":2,"type":"string","rule":"repeated"}, build: {"id":3,"type":"string"}, drained: {"id":4,"type":"uint32"}, alive: {"id":5,"type":"bool"}, release: {"id":6,"type":"string"}, commit: {"id":7,"type":"string"} })
export interface MembersReply { readonly clusterVersion: number; readonly members: readonly Member[]; readonly roles: readonly string[]; readonly unready: readonly string[]; readonly zones: readonly NodeZone[]; readonly known: readonly KnownNode[]; readonly build: string; readonly release: string; readonly commit: string }
export const MembersReply = file.define<MembersReply>('MembersReply', { clusterVersion: {"id":1,"type":"uint64"}, members: {"id":2,"type":"Member","rule":"repeated"}, roles: {"id":3,"type":"string","rule":"repeated"}, unready: {"id":4,"type":"string","rule":"repeated"}, zones: {"id":5,"type":"NodeZone","rule":"repeated"}, known: {"id":6,"type":"KnownNode","rule":"repeated"}, build: {"id":7,"type":"string"}, release: {"id":8,"type":"string"}, commit: {"id":9,"type":"string"} })
export interface NumbersReply { readonly numbers: readonly SharedNumber[] }
export const NumbersReply = file.define<NumbersReply>('NumbersReply', { numbers: {"id":1,"type":"SharedNumber","rule":"repeated"} })
export interface SharedNumber { readonly key: string; readonly value: number }
export const SharedNumber = file.define<SharedNumber>('SharedNumber', { key: {"id":1,"type":"string"}, value: {"id":2,"type":"uint64"} })
export interface StandingRequest { readonly node: number }
export const StandingRequest = file.define<StandingRequest>('StandingRequest', { node: {"id":1,"type":"uint64"} })
export interface StandingReply { readonly standing: number }
export const StandingReply = file.define<StandingReply>('StandingReply', { standing: {"id":1,"type":"uint32"} })
export interface SetAddressRequest { readonly node: number; readonly address: string }
export const SetAddressRequest = file.define<SetAddressRequest>('SetAddressRequest', { node: {"id":1,"type":"uint64"}, address: {"id":2,"type":"string"} })
export interface DropLogRequest { readonly group: number }
export const DropLogRequest = file.define<DropLogRequest>('DropLogRequest', { group: {"id":1,"type":"uint64"} })
export interface RemoveAddressRequest { readonly node: number }
export const RemoveAddressRequest = file.define<RemoveAddressRequest>('RemoveAddressRequest', { node: {"id":1,"type":"uint64"} })
export interface AdmitBrokerRequest { readonly address: string }
export const AdmitBrokerRequest = file.define<AdmitBrokerRequest>('AdmitBrokerRequest', { address: {"id":1,"type":"string"} })
export interface AdmitBrokerReply { readonly node: number }
export const AdmitBrokerReply = file.define<AdmitBrokerReply>('AdmitBrokerReply', { node: {"id":1,"type":"uint64"} })
export interface DrainRequest { readonly node: number; readonly drained: boolean }
export const DrainRequest = file.define<DrainRequest>('DrainRequest', { node: {"id":1,"type":"uint64"}, drained: {"id":2,"type":"bool"} })
