// SPDX-License-Identifier: Apache-2.0
// The MetaAdmin service: inspects and changes group membership, leadership and member addresses, locally and over RPC.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcService, UnaryHandler } from '#contract/client/cluster/rpc'
import type {
  GroupAssignment,
  MemberChange,
  MembershipStatus,
  MetaAdminClient,
  MetaGroupStatus,
  MetaMembers,
  NodeHealth,
} from '#contract/client/meta-admin-client'
import * as proto from '#contract/proto/generated/meta'
import * as wire from '../../wire/admin-wire.ts'

/** The administrative operations of a Raft group. */
export interface AdministeredGroup {
  readonly id: number
  status(): Omit<MetaGroupStatus, 'group'>
  /** A linearizable read of the members, including learners and outgoing voters. Rejects without a quorum. */
  currentMembers(): Promise<readonly NodeId[]>
  changeMembers(change: MemberChange, nodes: readonly NodeId[]): Promise<void>
  transferLeadership(to: NodeId): Promise<void>
}

/** A log's group, whose membership is managed automatically. */
export type AdministeredLogGroup = Pick<AdministeredGroup, 'id' | 'status' | 'transferLeadership'>

/** This node's current message logs. */
export interface AdministeredLogs {
  readonly groups: () => readonly AdministeredLogGroup[]
  readonly drop: MetaAdminClient['dropLog']
}

const NO_LOGS: AdministeredLogs = {
  groups: () => [],
  drop: async (group) => {
    throw new PlatformError(ERROR_CODES.invalid, `this node has no logs and cannot drop group ${group}`)
  },
}

export type AdministeredMembers = Pick<MetaAdminClient, 'members' | 'setAddress' | 'removeAddress'>

export type AdministeredNodes = Pick<MetaAdminClient, 'admitBroker' | 'drain' | 'assignments'>

const NO_NODES: AdministeredNodes = {
  assignments: async () => [],
  admitBroker: () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'this node cannot admit brokers; try another node')),
  drain: () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'this node cannot drain nodes; try another node')),
}

export class AdminService implements MetaAdminClient {
  readonly #groups: () => readonly AdministeredGroup[]
  readonly #members: AdministeredMembers
  readonly #numbers: ReadonlyMap<string, number>
  readonly #logs: AdministeredLogs
  readonly #nodes: AdministeredNodes
  readonly #health: (() => NodeHealth) | undefined

  /** `numbers` holds this node's values of the settings that must be equal on all nodes. */
  constructor(
    groups: () => readonly AdministeredGroup[],
    members: AdministeredMembers,
    numbers: ReadonlyMap<string, number>,
    logs = NO_LOGS,
    nodes = NO_NODES,
    health?: () => NodeHealth,
  ) {
    this.#groups = groups
    this.#members = members
    this.#numbers = numbers
    this.#logs = logs
    this.#nodes = nodes
    this.#health = health
  }

  async status(): Promise<readonly MetaGroupStatus[]> {
    return [...this.#groups(), ...this.#logs.groups()].map((group) => ({ group: group.id, ...group.status() }))
  }

  assignments(): Promise<readonly GroupAssignment[]> {
    return this.#nodes.assignments()
  }

  async changeMembers(group: number, change: MemberChange, nodes: readonly NodeId[]): Promise<void> {
    const changed = this.#groupOf(group)
    if (group !== this.#groups()[0]?.id)
      throw new PlatformError(ERROR_CODES.conflict, `the cluster places group ${group} itself: use the robustmq ctl of the nodes' release`)
    await changed.changeMembers(change, nodes)
  }

  async transferLeadership(group: number, to: NodeId): Promise<void> {
    const log = this.#logs.groups().find(({ id }) => id === group)
    await (log ?? this.#groupOf(group)).transferLeadership(to)
  }

  async members(): Promise<MetaMembers> {
    return { ...(await this.#members.members()), ...(this.#health && { health: this.#health() }) }
  }

  async numbers(): Promise<ReadonlyMap<string, number>> {
    return this.#numbers
  }

  async standing(node: NodeId): Promise<MembershipStatus> {
    const [root] = this.#groups()
    if ((await root?.currentMembers())?.includes(node)) return 'member'
    const { members } = await this.members()
    return members.some((member) => member.node === node && member.programVersion > 0) ? 'removed' : 'stranger'
  }

  setAddress(node: NodeId, address: string): Promise<void> {
    return this.#members.setAddress(node, address)
  }

  removeAddress(node: NodeId): Promise<void> {
    return this.#members.removeAddress(node)
  }

  admitBroker(address: string): Promise<NodeId> {
    return this.#nodes.admitBroker(address)
  }

  drain(node: NodeId, isDrained: boolean): Promise<void> {
    return this.#nodes.drain(node, isDrained)
  }

  dropLog(group: number): Promise<void> {
    return this.#logs.drop(group)
  }

  rpcService(): RpcService {
    const done = Buffer.alloc(0)
    return {
      unary: new Map<string, UnaryHandler>([
        [wire.ADMIN_METHOD.status, async () => proto.StatusReply.encode({ groups: await this.status() })],
        [wire.ADMIN_METHOD.assignments, async () => proto.AssignmentsReply.encode({ groups: await this.assignments() })],
        [
          wire.ADMIN_METHOD.changeMembers,
          async (message) => {
            const { group, change, nodes } = wire.decodeChangeMembers(message)
            await this.changeMembers(group, change, nodes)
            return done
          },
        ],
        [
          wire.ADMIN_METHOD.transferLeadership,
          async (message) => {
            const { group, to } = proto.TransferLeadershipRequest.decode(message)
            await this.transferLeadership(group, to)
            return done
          },
        ],
        [
          wire.ADMIN_METHOD.standing,
          async (message) => wire.encodeMembershipReply(await this.standing(proto.StandingRequest.decode(message).node)),
        ],
        [wire.ADMIN_METHOD.numbers, async () => wire.encodeNumbersReply(await this.numbers())],
        [wire.ADMIN_METHOD.members, async () => wire.encodeMembersReply(await this.members())],
        [
          wire.ADMIN_METHOD.setAddress,
          async (message) => {
            const { node, address } = proto.SetAddressRequest.decode(message)
            await this.setAddress(node, address)
            return done
          },
        ],
        [
          wire.ADMIN_METHOD.admitBroker,
          async (message) =>
            proto.AdmitBrokerReply.encode({ node: await this.admitBroker(proto.AdmitBrokerRequest.decode(message).address) }),
        ],
        [
          wire.ADMIN_METHOD.drain,
          async (message) => {
            const { node, drained } = proto.DrainRequest.decode(message)
            await this.drain(node, drained)
            return done
          },
        ],
        [
          wire.ADMIN_METHOD.dropLog,
          async (message) => {
            await this.dropLog(proto.DropLogRequest.decode(message).group)
            return done
          },
        ],
        [
          wire.ADMIN_METHOD.removeAddress,
          async (message) => {
            await this.removeAddress(proto.RemoveAddressRequest.decode(message).node)
            return done
          },
        ],
      ]),
      serverStream: new Map(),
    }
  }

  #groupOf(id: number): AdministeredGroup {
    const group = this.#groups().find((hosted) => hosted.id === id)
    if (group !== undefined) return group
    throw new PlatformError(ERROR_CODES.notFound, `this node has no group ${id}; its status lists those it has`, { detail: { group: id } })
  }
}
