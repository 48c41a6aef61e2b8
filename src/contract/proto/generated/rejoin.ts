// SPDX-License-Identifier: Apache-2.0
// Generated from rejoin.proto by `npm run proto`. Do not edit.
// biome-ignore-all format: two generated lines per message
import { ProtoFile } from '../message-codec.ts'

const file = new ProtoFile()

export interface RejoinRequest { readonly node: number; readonly rejoin: RejoinRecord; readonly group: number }
export const RejoinRequest = file.define<RejoinRequest>('RejoinRequest', { node: {"id":1,"type":"uint32"}, rejoin: {"id":2,"type":"RejoinRecord"}, group: {"id":3,"type":"uint32"} })
export interface RejoinRecord { readonly generation: number; readonly phase: number; readonly wasVoter: boolean; readonly indexes: readonly GroupIndex[] }
export const RejoinRecord = file.define<RejoinRecord>('RejoinRecord', { generation: {"id":1,"type":"uint32"}, phase: {"id":2,"type":"int32"}, wasVoter: {"id":3,"type":"bool"}, indexes: {"id":4,"type":"GroupIndex","rule":"repeated"} })
export interface GroupIndex { readonly group: number; readonly index: number }
export const GroupIndex = file.define<GroupIndex>('GroupIndex', { group: {"id":1,"type":"uint32"}, index: {"id":2,"type":"uint64"} })
export interface RejoinState { readonly rejoin: RejoinRecord; readonly clusterId: string; readonly removed: boolean }
export const RejoinState = file.define<RejoinState>('RejoinState', { rejoin: {"id":1,"type":"RejoinRecord"}, clusterId: {"id":2,"type":"string"}, removed: {"id":3,"type":"bool"} })
