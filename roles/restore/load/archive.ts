// SPDX-License-Identifier: Apache-2.0
// Loads a cluster from its archives: the newest snapshot of the metadata, and logs that list its packs. The archives are only read.

import { bootstrapGroups, chooseCluster, type FoundCluster, findClusters, listClusterPoints, snapshotPairs } from '#backup'
import { must } from '#base/assert'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import type { Config } from '#base/config/schema'
import type { KvPair } from '#base/port/kv'
import { formatRfc3339, parseRfc3339 } from '#base/text/rfc3339'
import type { Archive } from '#contract/client/pack-store'
import { continuesPacks, RESTORED_INDEX, RestoredLog, SnapshotLogs, searchPacks } from '#engine'
import { RestoredMeta } from '#meta'
import { WAL_DIRECTORY } from '../../compose/node.ts'
import { GROUP } from '../../wiring/group-ids.ts'
import type { Loaded, RestoreInput, RestoreTarget } from '../input.ts'
import { directoryOfLog } from '../log-directory.ts'
import { RestoredEpochs } from '../repair/restored-epochs.ts'
import { RestoredIds } from '../repair/restored-ids.ts'
import { type StoredLogs, storedLogsOf } from '../stored-state.ts'
import { type ArchiveReport, lossText, reportRestore } from './archive-report.ts'
import { loadArchivedMarks } from './archived-marks.ts'

/** Collects the metadata and the log states of one snapshot. */
class SnapshotScan {
  /** Only the catalogue is read from it, so the node id is irrelevant. */
  readonly meta = new RestoredMeta(0)
  readonly logs = new SnapshotLogs()
  readonly ids = new RestoredIds()
  readonly epochs = new RestoredEpochs()
  readonly #archives: readonly Archive[]

  constructor(archives: readonly Archive[]) {
    this.#archives = archives
  }

  take(pair: KvPair): void {
    this.meta.take(pair)
    this.logs.take(pair)
    this.ids.take(pair)
    this.epochs.take(pair)
  }

  continues(owner: string): Promise<boolean> {
    return continuesPacks(this.logs, this.#archives, owner)
  }
}

interface Plan {
  readonly archives: readonly Archive[]
  readonly cluster: FoundCluster<SnapshotScan>
  readonly logs: StoredLogs
  readonly restored: readonly RestoredLog[]
  readonly report: ArchiveReport
}

/** Writes nothing until `load`. Rejects with configInvalid, with notFound if the archives are empty, or with an archive's error. */
export async function archiveInput(
  archives: readonly Archive[],
  wanted: string | undefined,
  configure: (cluster: FoundCluster<unknown>) => Config,
): Promise<RestoreInput<ArchiveReport> & Pick<Plan, 'report'> & { readonly lostPacks: readonly string[] }> {
  const createScan = (): SnapshotScan => new SnapshotScan(archives)
  const clusters = await findClusters(archives, wanted, createScan)
  const cluster = await chooseCluster(clusters)
  const { newest, owner } = cluster
  const config = configure(cluster)
  const { meta, logs: known } = newest?.visitor ?? createScan()
  const logs = storedLogsOf(config, meta)
  const holdsQueues = (log: number): boolean => logs.get(log)?.holdsQueues === true
  const found = await searchPacks(known, { archives, owner, hasLog: (log) => logs.has(log), holdsQueues })
  const restored = [...known.logs.values()]
    .filter(({ log }) => logs.has(log))
    .map((log) => new RestoredLog(log))
    .sort((a, b) => a.log - b.log)
  const ofSnapshot = reportRestore(clusters, cluster, restored, found, holdsQueues)
  const report = { ...ofSnapshot, missing: [...ofSnapshot.missing, ...(await describePoints(archives, owner))] }
  const plan = { archives, cluster, logs, restored, report }
  const lostPacks = [...new Set(found.losses.filter(({ kind }) => kind === 'gone' || kind === 'damaged').map(lossText))]
  return { config, clusterVersion: newest?.head.clusterVersion ?? VERSION_FLOOR, report, lostPacks, load: (target) => load(target, plan) }
}

/** A recovery point has more than a snapshot with its packs, even if it is a little older. */
async function describePoints(archives: readonly Archive[], owner: string): Promise<readonly string[]> {
  const lines: string[] = []
  for (const archive of archives) {
    const { points = [] } = (await listClusterPoints(archive)).find(({ objects }) => objects.owner === owner) ?? {}
    const newest = points.findLast(({ kind }) => kind === 'point')
    if (newest === undefined) continue
    const command = `robustmq restore --archive ${archive.name}`
    lines.push(`what only the recovery point of ${formatRfc3339(newest.completedMs)} has: ${command} restores all data up to then`)
  }
  return lines
}

async function load(
  target: RestoreTarget,
  { archives, cluster: { owner, newest }, logs, restored, report }: Plan,
): Promise<Loaded<ArchiveReport>> {
  const { kv, config, part } = target
  const meta = new RestoredMeta(config.nodeId)
  // The snapshot is read once more, since the metadata may not fit into memory.
  for await (const page of newest === undefined ? [] : snapshotPairs(newest)) {
    const kept = page.flatMap((pair) => meta.take(pair) ?? [])
    await kv.write(kept, { sync: false })
  }
  const groups = [...meta.applied].map(([group, applied]) => ({ group, applied, directory: WAL_DIRECTORY }))
  for (const one of part === 'metadata' ? [] : restored) {
    for (const page of one.pages()) await kv.write(page, { sync: false })
    const directory = directoryOfLog(one.log, must(logs.get(one.log), 'only logs that the cluster has are restored'))
    groups.push({ group: GROUP.log + one.log, applied: RESTORED_INDEX, directory })
  }
  await bootstrapGroups(target, config.nodeId, groups)
  const needsMarks = part !== 'metadata' && newest?.visitor.ids.hasPrefix === true
  const repeats = needsMarks ? await loadArchivedMarks(target, archives, newest.visitor, logs) : []

  const ends = new Map(restored.map(({ log, end }) => [log, end]))
  const facts = {
    logs,
    ends,
    committedEnds: ends,
    metadataMayLead: false,
    logsMayLead: false,
    recordsMayBeLost: true,
    hasPacketIds: false,
    takenAtMs: parseRfc3339(newest?.head.createdAt ?? '') ?? 0,
    history: newest?.visitor,
  }
  // The old cluster may still be archiving, and each node looks at the archive at another time.
  const name = `the archive of ${owner} with ${report.archivedMessages} messages and the snapshot of ${newest?.head.createdAt ?? 'no time'}`
  return {
    facts,
    source: { name, fingerprint: [owner, newest?.head, [...ends]] },
    report: { ...report, missing: [...report.missing, ...repeats] },
  }
}
