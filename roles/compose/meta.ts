// SPDX-License-Identifier: Apache-2.0
// Composes the metadata service and its Raft groups, and adapts groups for the membership RPCs.
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerOnly } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import { type AdministeredGroup, type AdministeredLogGroup, AppliedSignal, createMetaMachine, type MetaGroupKind, MetaService } from '#meta'
import type { RaftGroup, RaftHost } from '#raft'
import { GROUP } from '../wiring/group-ids.ts'

/** `voters` are the initial voters of new groups; the default is this node alone. */
export function composeMeta(
  ports: Ports,
  config: Config,
  host: RaftHost,
  voters?: readonly number[],
  hasDutiesOf = (group: RaftGroup): boolean => group.isLeader,
): { service: MetaService; metadata: SignalledGroup; groups: RaftGroup[] } {
  const keepsLog = !isBrokerOnly(config.roles)
  const createGroups = (kind: MetaGroupKind, count: number): readonly SignalledGroup[] =>
    Array.from({ length: count }, (_, ordinal) => {
      const id = GROUP[kind] + ordinal
      const signal = new AppliedSignal()
      const machine = createMetaMachine(kind, id, ordinal, count, ports.kv, signal)
      return { group: host.createGroup({ id, machine, store: keepsLog ? 'durable' : 'ephemeral', ...(voters && { voters }) }), signal }
    })
  const [metadata] = createGroups('metadata', 1) as readonly [SignalledGroup]
  const offset = createGroups('offset', config.meta.offsetGroups)
  const data = createGroups('data', config.meta.dataGroups)
  const service = new MetaService(ports, {
    metadata: metadata.group,
    offset: offset.map(({ group }) => group),
    data: data.map(({ group }) => group),
    signals: { metadata: metadata.signal, offset: offset.map(({ signal }) => signal), data: data.map(({ signal }) => signal) },
    hasDuties: (ordinal) => hasDutiesOf(must(data[ordinal], 'the data group exists').group),
    ...(voters && { members: () => membersOf(metadata.group) }),
  })
  return { service, metadata, groups: [metadata, ...offset, ...data].map(({ group }) => group) }
}

interface SignalledGroup {
  readonly group: RaftGroup
  readonly signal: AppliedSignal
}

/** Includes learners and the outgoing voters of a joint configuration. */
export function membersOf(group: RaftGroup): readonly number[] {
  const { voters, learners, outgoing } = group.status().conf
  return [...new Set([...voters, ...learners, ...outgoing])]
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
  changeMembers: (change, nodes) => group.changeMembers(nodes.map((node) => ({ kind: change === 'promote' ? 'addVoter' : change, node }))),
  transferLeadership: (to) => group.transferLeadership(to),
})

/** Adapts a log's group. `votesMax` is its target number of voters. */
export function toLogGroup(group: RaftGroup, votesMax: number, isFullReplica: (node: number) => boolean): AdministeredLogGroup {
  const { id, status, transferLeadership } = toAdministeredGroup(group)
  const partial = (): readonly number[] => membersOf(group).filter((node) => !isFullReplica(node))
  return { id, status: () => ({ ...status(), votesMax, partial: partial() }), transferLeadership }
}

/** Removes a log from the catalogue, which needs no quorum of the log itself. */
export async function dropLog(service: Pick<MetaService, 'logs' | 'removeLog'>, group: number): Promise<void> {
  const { logs } = await service.logs()
  const log = logs.find(({ id }) => GROUP.log + id === group)
  if (log === undefined) throw new PlatformError(ERROR_CODES.invalid, `group ${group} is not a dedicated log and cannot be discarded`)
  await service.removeLog(log)
}
