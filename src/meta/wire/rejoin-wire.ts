// SPDX-License-Identifier: Apache-2.0
// The messages of the service Rejoin, after contract/proto/rejoin.proto. Decoders throw invalid.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import { REJOIN_PHASES, type Rejoin, type RejoinState } from '#contract/client/cluster/rejoin-client'
import { ProtoFields, ProtoWriter } from './proto-fields.ts'

export const REJOIN_SERVICE = 'Rejoin'

export interface RejoinRequest {
  readonly node: NodeId
  readonly rejoin?: Rejoin
  readonly group?: number
}

export const encodeRequest = ({ node, rejoin, group }: RejoinRequest): Buffer =>
  new ProtoWriter()
    .number(1, node)
    .optionalBytes(2, rejoin && encodeRejoin(rejoin))
    .optionalNumber(3, group)
    .take()

export function decodeRequest(message: Buffer): Required<RejoinRequest> {
  const fields = new ProtoFields(message)
  return { node: fields.number(1), rejoin: decodeRejoin(fields.bytes(2)), group: fields.number(3) }
}

export const encodeState = (state: RejoinState): Buffer =>
  new ProtoWriter().bytes(1, encodeRejoin(state)).text(2, state.clusterId).flag(3, state.isRemoved).take()

export function decodeState(message: Buffer): RejoinState {
  const fields = new ProtoFields(message)
  return { ...decodeRejoin(fields.bytes(1)), clusterId: fields.text(2), isRemoved: fields.flag(3) }
}

const encodeRejoin = ({ generation, phase, wasVoter, indexes }: Rejoin): Buffer =>
  new ProtoWriter()
    .number(1, generation)
    .number(2, REJOIN_PHASES.indexOf(phase))
    .flag(3, wasVoter)
    .messages(4, indexes, ([group, index]) => new ProtoWriter().number(1, group).number(2, index).take())
    .take()

function decodeRejoin(message: Buffer): Rejoin {
  const fields = new ProtoFields(message)
  const phase = REJOIN_PHASES[fields.number(2)]
  if (phase === undefined)
    throw new PlatformError(ERROR_CODES.invalid, `${fields.number(2)} is no phase of a rejoin; run compatible versions`)
  const indexes = fields.messages(4, (bytes) => {
    const pair = new ProtoFields(bytes)
    return [pair.number(1), pair.number(2)] as const
  })
  return { generation: fields.number(1), phase, wasVoter: fields.flag(3), indexes }
}
