// SPDX-License-Identifier: Apache-2.0
// Converts between the types of RejoinClient and the messages of rejoin.proto.
import type { NodeId } from '#base/port/peer-transport'
import { REJOIN_PHASES, type Rejoin, type RejoinState } from '#contract/client/cluster/rejoin-client'
import * as proto from '#contract/proto/generated/rejoin'
import { unknownValue } from '#contract/proto/message-codec'

export const REJOIN_SERVICE = 'Rejoin'

export interface RejoinRequest {
  readonly node: NodeId
  readonly rejoin?: Rejoin
  readonly group?: number
}

export const encodeRequest = ({ node, rejoin, group }: RejoinRequest): Buffer =>
  proto.RejoinRequest.encode({ node, rejoin: rejoin && toRecord(rejoin), group })

export function decodeRequest(message: Buffer): Required<RejoinRequest> {
  const { node, rejoin, group } = proto.RejoinRequest.decode(message)
  return { node, rejoin: fromRecord(rejoin), group }
}

export const encodeState = (state: RejoinState): Buffer =>
  proto.RejoinState.encode({ rejoin: toRecord(state), clusterId: state.clusterId, removed: state.isRemoved })

export function decodeState(message: Buffer): RejoinState {
  const { rejoin, clusterId, removed } = proto.RejoinState.decode(message)
  return { ...fromRecord(rejoin), clusterId, isRemoved: removed }
}

const toRecord = (rejoin: Rejoin): proto.RejoinRecord => ({
  ...rejoin,
  phase: REJOIN_PHASES.indexOf(rejoin.phase),
  indexes: rejoin.indexes.map(([group, index]) => ({ group, index })),
})

function fromRecord(record: proto.RejoinRecord): Rejoin {
  const phase = REJOIN_PHASES[record.phase]
  if (phase === undefined) throw unknownValue('rejoin phase', record.phase)
  return { ...record, phase, indexes: record.indexes.map(({ group, index }) => [group, index]) }
}
