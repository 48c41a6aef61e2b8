// SPDX-License-Identifier: Apache-2.0
// Composes the metadata service and its Raft groups, and adapts groups for the membership RPCs.
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerOnly } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import type { Founders } from '#contract/client/cluster/group-routes'
import type { MemberChange } from '#contract/client/meta-admin-client'
import { LostLogs } from '#engine'
import {
  type AddedGroup,
  type AdministeredGroup,
  type AdministeredLogGroup,
  AppliedSignal,
  ClusterGroups,
  type ClusterGroupsOptions,
  createMetaMachine,
  type GroupIdentity,
  LocalGroup,
  type MetaGroupKind,
  type MetaGroups,
  MetaService,
} from '#meta'
import type { CreateGroupOptions, RaftGroup, RaftHost } from '#raft'
import { GROUP, initialCountOf } from '../wiring/group-ids.ts'

const ROOT: GroupIdentity = { kind: 'metadata', ordinal: 0, groupCount: 1 }

type CreateGroup<Group> = (id: number, identity: GroupIdentity) => Group

/** The meta service of a standalone node, which runs every group. */
export function composeMeta(ports: Ports, config: Config, host: RaftHost): MetaService {
  const create: CreateGroup<LocalGroup> = (id, identity) => createReplica(ports, host, identity, { id, store: 'durable' })
  // Workers that the node once had remain registered, but must not hold the cluster version back.
  const members = (): readonly number[] => [config.nodeId]
  const open = async (added: AddedGroup): Promise<LocalGroup> => {
    const id = GROUP[added.kind] + added.ordinal
    const signal = new AppliedSignal()
    const machine = createMetaMachine(added.kind, id, added.ordinal, initialCountOf(config, added.kind), ports.kv, signal)
    const { group, serving } = host.addGroup({ id, machine, store: 'durable' })
    await serving
    return new LocalGroup(ports, group, signal)
  }
  return new MetaService(ports, { metadata: create(GROUP.metadata, ROOT), ...createShards(config, create), open, members })
}

export interface MemberMetaOptions extends Pick<ClusterGroupsOptions, 'routes'>, Pick<MetaGroups, 'foundersFor'> {
  /** The initial voters of the root group. */
  readonly founders: readonly number[]
  readonly hasDutiesOf: (group: Pick<RaftGroup, 'id' | 'isLeader' | 'leader'>) => boolean
}

/** The meta service of a cluster member, which runs the root group and the groups that the routes assign to it. */
export function composeMemberMeta(
  ports: Ports,
  config: Config,
  host: RaftHost,
  { server, client }: Pick<ClusterGroupsOptions, 'server' | 'client'>,
  { founders, routes, hasDutiesOf, foundersFor }: MemberMetaOptions,
): { service: MetaService; metadata: { group: RaftGroup; signal: AppliedSignal }; metaGroups: ClusterGroups } {
  const store = isBrokerOnly(config.roles) ? 'ephemeral' : 'durable'
  const root = createReplica(ports, host, ROOT, { id: GROUP.metadata, store, voters: founders })
  const metaGroups = new ClusterGroups(ports, {
    server,
    client,
    routes,
    self: config.nodeId,
    host,
    store,
    electionTimeoutMs: config.meta.electionTimeout,
  })
  const add = (id: number, { kind, ordinal }: Omit<GroupIdentity, 'groupCount'>, first?: Founders) =>
    metaGroups.add(id, (kv, signal) => createMetaMachine(kind, id, ordinal, initialCountOf(config, kind), kv, signal), first)
  const slots = createShards(config, add)
  const { offset, data } = slots
  const service = new MetaService(ports, {
    metadata: root,
    offset: offset.map(({ access }) => access),
    data: data.map(({ access }) => access),
    open: async (added) => {
      const slot = add(GROUP[added.kind] + added.ordinal, added, added.founders)
      slots[added.kind].push(slot)
      return slot.access
    },
    foundersFor,
    hasDuties: (ordinal) => hasDutiesOf(must(data[ordinal], 'the data group exists')),
    members: () => membersOf(root.raft),
    voters: () => root.raft.status().conf.voters,
  })
  host.allowQuiescence(GROUP.log)
  return { service, metadata: { group: root.raft, signal: root.signal }, metaGroups }
}

function createShards<Group>({ meta }: Config, create: CreateGroup<Group>): { offset: Group[]; data: Group[] } {
  const ofKind = (kind: MetaGroupKind, groupCount: number): Group[] =>
    Array.from({ length: groupCount }, (_, ordinal) => create(GROUP[kind] + ordinal, { kind, ordinal, groupCount }))
  return { offset: ofKind('offset', meta.offsetGroups), data: ofKind('data', meta.dataGroups) }
}

function createReplica(
  ports: Ports,
  host: RaftHost,
  { kind, ordinal, groupCount }: GroupIdentity,
  options: Omit<CreateGroupOptions, 'machine'>,
): LocalGroup<RaftGroup> {
  const signal = new AppliedSignal()
  const machine = createMetaMachine(kind, options.id, ordinal, groupCount, ports.kv, signal)
  return new LocalGroup(ports, host.createGroup({ ...options, machine }), signal)
}

/** Includes learners and the outgoing voters of a joint configuration. */
export function membersOf(group: RaftGroup): readonly number[] {
  const { voters, learners, outgoing } = group.status().conf
  return [...new Set([...voters, ...learners, ...outgoing])]
}

/** Raft refuses a change without effect, which is what a retry becomes if the attempt that timed out is committed just before it. */
async function changeMembers(group: RaftGroup, change: MemberChange, nodes: readonly number[]): Promise<void> {
  try {
    await group.changeMembers(nodes.map((node) => ({ kind: change === 'promote' ? 'addVoter' : change, node })))
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.invalid)) throw error
    const { voters, learners } = group.status().conf
    const isDone = (node: number): boolean =>
      voters.includes(node) === (change === 'promote') && learners.includes(node) === (change === 'addLearner')
    if (nodes.length === 0 || !nodes.every(isDone)) throw error
  }
}

export const toAdministeredGroup = (group: RaftGroup): AdministeredGroup => ({
  id: group.id,
  status: () => {
    const { role, term, leader, commit, applied, conf } = group.status()
    return { role, term, leader, commit, applied, voters: conf.voters, learners: conf.learners, votesMax: 0, partial: [] }
  },
  currentMembers: async () => {
    await group.readIndex()
    return membersOf(group)
  },
  changeMembers: (change, nodes) => changeMembers(group, change, nodes),
  transferLeadership: (to) => group.transferLeadership(to),
})

/** Adapts a log's group. `votesMax` is its target number of voters. */
export function toLogGroup(group: RaftGroup, votesMax: number, isFullReplica: (node: number) => boolean): AdministeredLogGroup {
  const { id, status, transferLeadership } = toAdministeredGroup(group)
  const partial = (): readonly number[] => membersOf(group).filter((node) => !isFullReplica(node))
  return { id, status: () => ({ ...status(), votesMax, partial: partial() }), transferLeadership }
}

/** Removes a log from the catalogue, which needs no quorum of the log itself. Its packs stay, for its successor. */
export async function dropLog(service: Pick<MetaService, 'kv' | 'logs' | 'removeLog'>, group: number): Promise<void> {
  const { logs } = await service.logs()
  const log = logs.find(({ id }) => GROUP.log + id === group)
  if (log === undefined) throw new PlatformError(ERROR_CODES.invalid, `group ${group} is not a dedicated log and cannot be discarded`)
  await new LostLogs(service.kv).add(log)
  await service.removeLog(log)
}
