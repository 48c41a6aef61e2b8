// SPDX-License-Identifier: Apache-2.0
// The MetaAdmin service: inspects and changes group membership, leadership and member addresses, locally and over RPC.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogFields, Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import { type MemoryContents, UNKNOWN_MEMORY_CONTENTS } from '#contract/change/memory-contents'
import { type AuditRecorder, OUTCOME } from '#contract/client/audit'
import type { ReplicaMove } from '#contract/client/cluster/replica-directory'
import type { RpcService, UnaryHandler } from '#contract/client/cluster/rpc'
import type {
  GroupAssignment,
  MemberChange,
  MembershipStatus,
  MetaAdminClient,
  MetaGroupStatus,
  MetaMembers,
  NodeHealth,
  UpgradeSummary,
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

export type AdministeredNodes = Pick<MetaAdminClient, 'admitBroker' | 'drain' | 'assignments' | 'moves' | 'upgrade' | 'memoryContents'>

const NO_NODES: AdministeredNodes = {
  assignments: async () => [],
  moves: async () => [],
  memoryContents: async () => UNKNOWN_MEMORY_CONTENTS,
  upgrade: () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'this node cannot describe the upgrade; try another node')),
  admitBroker: () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'this node cannot admit brokers; try another node')),
  drain: () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'this node cannot drain nodes; try another node')),
}

export class AdminService implements MetaAdminClient {
  readonly #groups: () => readonly AdministeredGroup[]
  readonly #members: AdministeredMembers
  readonly #numbers: ReadonlyMap<string, number>
  readonly #logs: AdministeredLogs
  readonly #nodes: AdministeredNodes
  readonly #health: (() => Promise<NodeHealth>) | undefined

  /** `numbers` holds this node's values of the settings that must be equal on all nodes. */
  constructor(
    groups: () => readonly AdministeredGroup[],
    members: AdministeredMembers,
    numbers: ReadonlyMap<string, number>,
    logs = NO_LOGS,
    nodes = NO_NODES,
    health?: () => Promise<NodeHealth>,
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

  moves(): Promise<readonly ReplicaMove[]> {
    return this.#nodes.moves()
  }

  upgrade(): Promise<UpgradeSummary> {
    return this.#nodes.upgrade()
  }

  memoryContents(node: NodeId): Promise<MemoryContents> {
    return this.#nodes.memoryContents(node)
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
    return { ...(await this.#members.members()), ...(this.#health && { health: await this.#health() }) }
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

  /** `audit` gets a log line and an entry for each change that `ctl cluster` or another node's admin API requests. */
  rpcService(audit: CommandAudit): RpcService {
    const method = wire.ADMIN_METHOD
    const change = <Request extends object>(
      command: string,
      decode: (message: Buffer) => Request,
      run: (request: Request) => Promise<void>,
    ): [string, UnaryHandler] => [command, audited(audit, command, decode, run)]
    return {
      unary: new Map<string, UnaryHandler>([
        [method.status, async () => proto.StatusReply.encode({ groups: await this.status() })],
        [method.assignments, async () => proto.AssignmentsReply.encode({ groups: await this.assignments() })],
        [method.moves, async () => wire.encodeMovesReply(await this.moves())],
        [method.upgrade, async () => proto.UpgradeReply.encode(await this.upgrade())],
        [
          method.memoryContents,
          async (message) => proto.MemoryContentsReply.encode(await this.memoryContents(proto.MemoryContentsRequest.decode(message).node)),
        ],
        [method.standing, async (message) => wire.encodeMembershipReply(await this.standing(proto.StandingRequest.decode(message).node))],
        [method.numbers, async () => wire.encodeNumbersReply(await this.numbers())],
        [method.members, async () => wire.encodeMembersReply(await this.members())],
        [
          method.admitBroker,
          async (message) =>
            proto.AdmitBrokerReply.encode({ node: await this.admitBroker(proto.AdmitBrokerRequest.decode(message).address) }),
        ],
        change(method.changeMembers, wire.decodeChangeMembers, (request) =>
          this.changeMembers(request.group, request.change, request.nodes),
        ),
        change(method.transferLeadership, proto.TransferLeadershipRequest.decode, ({ group, to }) => this.transferLeadership(group, to)),
        change(method.setAddress, proto.SetAddressRequest.decode, ({ node, address }) => this.setAddress(node, address)),
        change(method.drain, proto.DrainRequest.decode, ({ node, drained }) => this.drain(node, drained)),
        change(method.dropLog, proto.DropLogRequest.decode, ({ group }) => this.dropLog(group)),
        change(method.removeAddress, proto.RemoveAddressRequest.decode, ({ node }) => this.removeAddress(node)),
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

interface CommandAudit {
  readonly logger: Logger
  readonly recorder: AuditRecorder
}

/** Callers retry every 200 ms, so an attempt that certainly had no effect leaves no trace. */
function audited<Request extends object>(
  audit: CommandAudit,
  command: string,
  decode: (message: Buffer) => Request,
  run: (request: Request) => Promise<void>,
): UnaryHandler {
  return async (message, { nodeId }) => {
    const request = decode(message)
    const fields: LogFields = Object.fromEntries(Object.entries(request).map(([name, value]) => [name, String(value)]))
    const log = (outcome: string): void => audit.logger.log('info', 'cluster command', { command, ...fields, caller: nodeId, outcome })
    const target = Object.entries(fields).map((field) => field.join('='))
    const caller = { api: 'cluster', actor: nodeId === 0 ? '' : `node ${nodeId}`, login: 'cluster', address: '' } as const
    const change = await audit.recorder.begin({ ...caller, action: command, target: target.join(' '), isRepair: true })
    try {
      await run(request)
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.outcomeUnknown)) log(error.code.name)
      else change?.cancel()
      throw error
    }
    log('done')
    void change?.finish(OUTCOME.done)
    return Buffer.alloc(0)
  }
}
