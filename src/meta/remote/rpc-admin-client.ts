// SPDX-License-Identifier: Apache-2.0
// RPC client for another node's MetaAdmin service.

import type { NodeId } from '#base/port/peer-transport'
import type { MemoryContents } from '#contract/change/memory-contents'
import type { ReplicaMove } from '#contract/client/cluster/replica-directory'
import type { RpcClient } from '#contract/client/cluster/rpc'
import type {
  GroupAssignment,
  MemberChange,
  MembershipStatus,
  MetaAdminClient,
  MetaGroupStatus,
  MetaMembers,
  UpgradeSummary,
} from '#contract/client/meta-admin-client'
import * as proto from '#contract/proto/generated/meta'
import * as wire from '../wire/admin-wire.ts'

/** Allows for a membership change to commit, or for an election after a leadership transfer. */
const DEADLINE_MS = 30_000

export class RpcAdminClient implements MetaAdminClient {
  readonly #rpc: RpcClient
  readonly #node: NodeId
  readonly #deadlineMs: number

  constructor(rpc: RpcClient, node: NodeId, deadlineMs = DEADLINE_MS) {
    this.#rpc = rpc
    this.#node = node
    this.#deadlineMs = deadlineMs
  }

  async status(): Promise<readonly MetaGroupStatus[]> {
    return proto.StatusReply.decode(await this.#call(wire.ADMIN_METHOD.status, Buffer.alloc(0))).groups
  }

  async assignments(): Promise<readonly GroupAssignment[]> {
    return proto.AssignmentsReply.decode(await this.#call(wire.ADMIN_METHOD.assignments, Buffer.alloc(0))).groups
  }

  async moves(): Promise<readonly ReplicaMove[]> {
    return wire.decodeMovesReply(await this.#call(wire.ADMIN_METHOD.moves, Buffer.alloc(0)))
  }

  async upgrade(): Promise<UpgradeSummary> {
    return proto.UpgradeReply.decode(await this.#call(wire.ADMIN_METHOD.upgrade, Buffer.alloc(0)))
  }

  async memoryContents(node: NodeId): Promise<MemoryContents> {
    return proto.MemoryContentsReply.decode(
      await this.#call(wire.ADMIN_METHOD.memoryContents, proto.MemoryContentsRequest.encode({ node })),
    )
  }

  async changeMembers(group: number, change: MemberChange, nodes: readonly NodeId[]): Promise<void> {
    await this.#call(wire.ADMIN_METHOD.changeMembers, wire.encodeChangeMembers({ group, change, nodes }))
  }

  async transferLeadership(group: number, to: NodeId): Promise<void> {
    await this.#call(wire.ADMIN_METHOD.transferLeadership, proto.TransferLeadershipRequest.encode({ group, to }))
  }

  async numbers(): Promise<ReadonlyMap<string, number>> {
    return wire.decodeNumbersReply(await this.#call(wire.ADMIN_METHOD.numbers, Buffer.alloc(0)))
  }

  async members(): Promise<MetaMembers> {
    return wire.decodeMembersReply(await this.#call(wire.ADMIN_METHOD.members, Buffer.alloc(0)))
  }

  async standing(node: NodeId): Promise<MembershipStatus> {
    return wire.decodeMembershipReply(await this.#call(wire.ADMIN_METHOD.standing, proto.StandingRequest.encode({ node })))
  }

  async setAddress(node: NodeId, address: string): Promise<void> {
    await this.#call(wire.ADMIN_METHOD.setAddress, proto.SetAddressRequest.encode({ node, address }))
  }

  async removeAddress(node: NodeId): Promise<void> {
    await this.#call(wire.ADMIN_METHOD.removeAddress, proto.RemoveAddressRequest.encode({ node }))
  }

  async admitBroker(address: string): Promise<NodeId> {
    return proto.AdmitBrokerReply.decode(await this.#call(wire.ADMIN_METHOD.admitBroker, proto.AdmitBrokerRequest.encode({ address }))).node
  }

  async drain(node: NodeId, isDrained: boolean): Promise<void> {
    await this.#call(wire.ADMIN_METHOD.drain, proto.DrainRequest.encode({ node, drained: isDrained }))
  }

  async dropLog(group: number): Promise<void> {
    await this.#call(wire.ADMIN_METHOD.dropLog, proto.DropLogRequest.encode({ group }))
  }

  #call(method: string, request: Buffer): Promise<Buffer> {
    return this.#rpc.unary(this.#node, `${wire.ADMIN_SERVICE}/${method}`, request, this.#deadlineMs)
  }
}
