// SPDX-License-Identifier: Apache-2.0
// Makes a survivor's Raft groups consistent with each other (D-071). Every entry that the survivor has counts as committed. Groups
// without a full replica restart empty, and metadata positions are clamped to the end of their log.
import { bootstrapGroups, type RestoredGroup } from '#backup'
import type { Config } from '#base/config/schema'
import { rewindProgress } from '#connector'
import { createEmptyLog, RESTORED_INDEX } from '#engine'
import {
  completeSplits,
  createMetaMachine,
  groupsImpliedBy,
  keysOfMetaGroup,
  META_RANGE,
  type MetaGroupKind,
  MetaObjectCounter,
  type ReplayedGroup,
  rewindMeta,
  storedGroupCount,
} from '#meta'
import type { Entry } from '#raft'
import { WAL_DIRECTORY } from '../../compose/node.ts'
import { storedMetaGroups } from '../../wiring/backup-groups.ts'
import { GROUP, initialCountOf } from '../../wiring/group-ids.ts'
import { directoryOfLog } from '../log-directory.ts'
import { adaptMeta, rewritePairs } from '../restored-groups.ts'
import type { LogOutcome, SurvivorReport } from './report.ts'
import {
  adoptReplicas,
  type DataPorts,
  dropGroups,
  dropRaftLogs,
  findReplicas,
  inconsistentGroup,
  lastReplicated,
  type Survivor,
  unappliedEntries,
  withLogStore,
} from './surviving-replicas.ts'

const FIRST_ENTRY: Entry = { index: 1, term: 1, kind: 'empty', data: Buffer.alloc(0) }

/** Far fewer than PRODUCER_IDS_SKIPPED, which would make the coordinators abort the open transactions. */
const IMAGE_PRODUCER_IDS_SKIPPED = 2 ** 26

/**
 * Completes the restore of an image that was taken with a quorum. `ends` is given for a member of a cluster, whose metadata can have
 * overtaken its logs between catching up and being copied.
 */
export async function finishImage(ports: DataPorts, config: Config, ends: ReadonlyMap<number, number> | undefined): Promise<void> {
  const { restarted } = await replayMeta(ports, config, () => true)
  const logs = await adaptMeta(ports.kv, config, new Set(), IMAGE_PRODUCER_IDS_SKIPPED)
  if (ends !== undefined) {
    const clamp = (log: number, position: number): number => (logs.has(log) ? Math.min(position, ends.get(log) ?? 0) : position)
    await rewritePairs(ports.kv, META_RANGE, (pair) => rewindMeta(pair, clamp, (item) => rewindProgress(item, clamp, true)))
  }
  await bootstrapGroups(ports, config.nodeId, restarted)
}

/** `others` contribute only logs. Rejects with dataDamaged if `own` lacks the root metadata group. */
export async function reconcile(own: Survivor, config: Config, others?: AsyncIterable<Survivor>): Promise<SurvivorReport> {
  const { kv } = own
  const { restarted, lost } = await replayMeta(own, config, (group) => group === GROUP.metadata)
  const logs = await adaptMeta(kv, config)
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

  const census = new MetaObjectCounter()
  const knownEnds = new Map<number, number>()
  const clamp = (log: number, position: number): number => {
    if (!logs.has(log)) return position
    knownEnds.set(log, Math.max(knownEnds.get(log) ?? 0, position))
    return Math.min(position, replicas.get(log)?.log.end ?? 0)
  }
  await rewritePairs(kv, META_RANGE, (pair) => {
    census.count(pair)
    return rewindMeta(pair, clamp, rewindProgress)
  })
  await kv.write([], { sync: true })
  await bootstrapGroups(own, config.nodeId, restarted)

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
      donor: found?.node === own.node ? undefined : found?.node,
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

/**
 * Applies all entries of the metadata and drops its Raft logs, so that nodes that join later get the rewritten state as a snapshot.
 * Groups without a replica are `lost`, and restart empty. A split in progress is completed.
 */
export function replayMeta(
  ports: DataPorts,
  config: Config,
  isRequired: (group: number) => boolean,
): Promise<{ readonly restarted: RestoredGroup[]; readonly lost: readonly number[] }> {
  return withLogStore(ports, WAL_DIRECTORY, async (store, groups) => {
    const stored = groups.filter(({ group }) => group < GROUP.log)
    const { kv } = ports
    const lost: number[] = []
    const replay = async (kind: MetaGroupKind, ordinal: number, hasData = true): Promise<ReplayedGroup> => {
      const id = GROUP[kind] + ordinal
      const recovered = stored.find((one) => one.group === id && lastReplicated(store, one).index > 0)
      if (recovered === undefined) {
        if (hasData && isRequired(id)) throw inconsistentGroup(id)
        if (hasData) lost.push(id)
        // The node may have been deleting its replica.
        await rewritePairs(kv, keysOfMetaGroup(id), () => undefined)
      }
      const machine = createMetaMachine(kind, id, ordinal, initialCountOf(config, kind), kv)
      const applied = await machine.open()
      for await (const entries of recovered ? unappliedEntries(store, recovered, applied) : [[FIRST_ENTRY]]) await machine.apply(entries)
      return { id, machine }
    }
    const replayed = [await replay('metadata', 0)]
    for (const kind of ['offset', 'data'] as const) {
      const initial = initialCountOf(config, kind)
      const { groups: complete = initial, isSplitting = false } = (await storedGroupCount(kv, GROUP.metadata, kind)) ?? {}
      const ofKind: ReplayedGroup[] = []
      // A new group has no data until its parent has begun to move rows.
      for (let withData = complete; ofKind.length < Math.max(withData, complete + Number(isSplitting)); ) {
        const group = await replay(kind, ofKind.length, ofKind.length < withData)
        ofKind.push(group)
        withData = Math.max(withData, await groupsImpliedBy(kv, group.id, initial))
      }
      await completeSplits(kv, GROUP.metadata, kind, initial, ofKind)
      replayed.push(...ofKind)
    }
    const restarted: RestoredGroup[] = []
    for (const { id, machine } of replayed) restarted.push({ group: id, applied: await machine.persist(), directory: WAL_DIRECTORY })
    await dropGroups(store, stored)
    return { restarted, lost }
  })
}
