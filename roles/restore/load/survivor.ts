// SPDX-License-Identifier: Apache-2.0
// Loads the image of a node that had no quorum (D-071). Every entry that the survivor has counts as committed, and groups without a
// full replica restart empty.
import { bootstrapGroups, type OpenBackup } from '#backup'
import { pagesIn } from '#base/collection/kv-pages'
import type { Config } from '#base/config/schema'
import { createEmptyLog, RESTORED_INDEX } from '#engine'
import { META_RANGE, MetaObjectCounter } from '#meta'
import { storedMetaGroups } from '../../wiring/backup-groups.ts'
import { GROUP } from '../../wiring/group-ids.ts'
import type { Loaded, RestoreTarget } from '../input.ts'
import { directoryOfLog } from '../log-directory.ts'
import { dropRaftLogs } from '../raft-logs.ts'
import { furthestPositions } from '../repair/positions.ts'
import { replayMeta } from '../replay-meta.ts'
import { detachRoot, type StoredLogs } from '../stored-state.ts'
import { adoptReplicas, type FoundReplica, findReplicas, type Survivor } from './surviving-replicas.ts'
import type { LogOutcome, SurvivorReport } from './survivor-report.ts'
import { type BackupReport, unpack } from './unpack.ts'

/** `others` contribute only logs. Rejects with dataDamaged if the backup lacks the root metadata group. */
export async function loadSurvivor(
  target: RestoreTarget,
  backup: OpenBackup,
  others?: AsyncIterable<Survivor>,
): Promise<Loaded<BackupReport>> {
  const { kv, config } = target
  // Even a meta node needs the logs and the old replica sets, to find out where each log ends.
  const { facts, source, report } = await unpack(target, backup, { keeps: () => true })
  const own = { ...target, node: backup.head.nodeId }
  const { restarted, lost } = await replayMeta(own, config, (group) => group === GROUP.metadata)
  const logs = await detachRoot(kv, config)
  const replicas = await findReplicas(own, logs)
  for (const { log } of replicas.values()) if (!log.isPartial) await log.keep()
  for await (const other of others ?? []) await adoptReplicas(own, other, config, logs, replicas)

  const isLost = (log: number): boolean => logs.has(log) && replicas.get(log)?.log.isPartial !== false
  await dropRaftLogs(own, isLost)
  for (const [log, kind] of logs) {
    if (!isLost(log)) continue
    const partial = replicas.get(log)?.log
    await (partial?.reset() ?? createEmptyLog(kv, log))
    restarted.push({ group: GROUP.log + log, applied: RESTORED_INDEX, directory: directoryOfLog(log, kind) })
  }
  await bootstrapGroups(own, config.nodeId, restarted)

  const survivor = await describe(own, config, logs, replicas, lost)
  const ends = new Map(survivor.logs.map(({ log, end }) => [log, end]))
  const committedEnds = new Map(survivor.logs.map(({ log, appliedEnd }) => [log, appliedEnd]))
  return {
    facts: { ...facts, logs, ends, committedEnds, metadataMayLead: true, logsMayLead: true, recordsMayBeLost: true },
    source,
    report: { ...report, survivor },
  }
}

async function describe(
  { kv, node }: Survivor,
  config: Config,
  logs: StoredLogs,
  replicas: ReadonlyMap<number, FoundReplica>,
  lost: readonly number[],
): Promise<SurvivorReport> {
  const census = new MetaObjectCounter()
  for await (const page of pagesIn(kv, META_RANGE)) for (const pair of page) census.count(pair)
  const knownEnds = await furthestPositions(kv)
  const outcomes = [...logs].map(([log, { topic }]): LogOutcome => {
    const found = replicas.get(log)
    const copy = found === undefined ? 'none' : found.log.isPartial ? 'partial' : 'full'
    const { end = 0, appliedEnd = 0, newestMs = 0 } = found?.log ?? {}
    return {
      log,
      topic,
      copy,
      end,
      appliedEnd,
      newestMs,
      knownEnd: knownEnds.get(log) ?? 0,
      donor: found?.node === node ? undefined : found?.node,
    }
  })
  const metaGroups = await Promise.all(
    (['data', 'offset'] as const).map(async (kind) => {
      const all = await storedMetaGroups(kv, config, kind)
      return { kind, count: all.length, lost: all.filter((group) => lost.includes(group)) }
    }),
  )
  return { counts: census.result(), metaGroups, logs: outcomes }
}
