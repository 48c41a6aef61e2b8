// SPDX-License-Identifier: Apache-2.0
// Lists a cluster's Raft groups and their keys, for backups, archive snapshots and restores.
import type { BackupGroups, GroupLayout, QueueBarrier } from '#backup'
import type { Config } from '#base/config/schema'
import type { Kv } from '#base/port/kv'
import { type EngineService, isQueueRow, isTransactionRow, keysOfLog, kindOfLog, logIndexOf, logTablePairs, STORAGE_TYPES } from '#engine'
import { cataloguedLogOf, keysOfMetaGroup, type MetaGroupKind, type MetaService, metaIndexOf, storedGroupCount } from '#meta'
import { GROUP, initialCountOf } from './group-ids.ts'

/** Cursors refer to sessions, and both refer to the catalogue. */
export const META_COPY_ORDER: readonly MetaGroupKind[] = ['offset', 'data', 'metadata']

const firstGroupsOf = (kind: MetaGroupKind, length: number): readonly number[] =>
  Array.from({ length }, (_, ordinal) => GROUP[kind] + ordinal)

/** The groups of a kind in restored metadata. */
export async function storedMetaGroups(kv: Kv, config: Config, kind: MetaGroupKind): Promise<readonly number[]> {
  const count = kind === 'metadata' ? undefined : await storedGroupCount(kv, GROUP.metadata, kind)
  return firstGroupsOf(kind, count?.groups ?? initialCountOf(config, kind))
}

/** The ids of the logs that are created with the cluster, including those in memory. */
export const initialLogsOf = ({ engine }: Config): readonly number[] =>
  Array.from({ length: STORAGE_TYPES.length * engine.stripes }, (_, log) => log)

export const backupGroups = (
  config: Config,
  meta: Pick<MetaService, 'logs' | 'shards'>,
  peers: BackupGroups['peers'],
  barrier: Pick<QueueBarrier, 'leasedLogs'> | undefined,
): BackupGroups => ({
  meta: async () => {
    const { catalogue } = meta.shards
    await catalogue.upToDate()
    return META_COPY_ORDER.map((kind) => firstGroupsOf(kind, kind === 'metadata' ? 1 : catalogue.countOf(kind).groups))
  },
  stripes: initialLogsOf(config)
    .filter((log) => kindOfLog(log, config.engine.stripes, undefined)?.storage !== 'memory')
    .map((log) => GROUP.log + log),
  cataloguedBy: (pair) => {
    const log = cataloguedLogOf(pair)
    return log === undefined || log.storage === 'memory' ? undefined : GROUP.log + log.id
  },
  catalogued: async () => (await meta.logs()).logs.filter(({ storage }) => storage !== 'memory').map(({ id }) => GROUP.log + id),
  captured: async () => {
    const { logs } = await meta.logs()
    const groupsOf = (flag: 'holdsQueues' | 'isPartition'): readonly number[] =>
      logs.filter((log) => kindOfLog(log.id, config.engine.stripes, log)?.[flag]).map(({ id }) => GROUP.log + id)
    const existing = [...initialLogsOf(config), ...logs.map(({ id }) => id)]
    const leased = existing.filter((log) => barrier?.leasedLogs.has(log)).map((log) => GROUP.log + log)
    // A RocketMQ half message is removed from its queue only after it is in its partition.
    return [groupsOf('holdsQueues'), [...new Set([...groupsOf('isPartition'), ...leased])]]
  },
  isTransactional: ({ key }) => isTransactionRow(key) || isQueueRow(key),
  peers,
})

export const groupLayout = (kv: Kv, node: number, engine: Pick<EngineService, 'replicaModeOf'> | undefined): GroupLayout => ({
  keysOf: (group) => (group < GROUP.log ? keysOfMetaGroup(group) : keysOfLog(group - GROUP.log)),
  appliedIndexOf: (pair) => metaIndexOf(pair) ?? logIndexOf(pair),
  tablesOf: (group) => logTablePairs(kv, group - GROUP.log),
  isPartial: (group) => group >= GROUP.log && engine?.replicaModeOf(group - GROUP.log, node) !== 'full',
})
