// SPDX-License-Identifier: Apache-2.0
// RPC client for another node's Rejoin service.
import type { NodeId } from '#base/port/peer-transport'
import type { Rejoin, RejoinClient, RejoinState } from '#contract/client/cluster/rejoin-client'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { decodeState, encodeRequest, REJOIN_SERVICE, type RejoinRequest } from '../wire/rejoin-wire.ts'

export class RpcRejoinClient implements RejoinClient {
  readonly #call: (method: keyof RejoinClient, request: RejoinRequest) => Promise<Buffer>

  constructor(rpc: RpcClient, member: NodeId, deadlineMs: number) {
    this.#call = (method, request) => rpc.unary(member, `${REJOIN_SERVICE}/${method}`, encodeRequest(request), deadlineMs)
  }

  async state(node: NodeId): Promise<RejoinState> {
    return decodeState(await this.#call('state', { node }))
  }

  async save(node: NodeId, rejoin: Rejoin): Promise<void> {
    await this.#call('save', { node, rejoin })
  }

  async resetReplica(group: number, node: NodeId): Promise<void> {
    await this.#call('resetReplica', { node, group })
  }
}
