// SPDX-License-Identifier: Apache-2.0
// `robustmq ctl archive restore`: rebuilds a cluster's data from its archives in an empty data directory. The archives are only read.
import { chooseCluster, type FoundCluster, findClusters, type RestoredGroup, requireEmpty, restoreStates, snapshotPairs } from '#backup'
import { must } from '#base/assert'
import { GROUP_COUNT_KEYS } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasLogs } from '#base/node-kind'
import type { Kv, KvPair } from '#base/port/kv'
import type { ArchiveRestoreOptions } from '#cli'
import type { Archive } from '#contract/client/pack-store'
import { continuesPacks, kindOfLog, type LogKind, RESTORED_INDEX, RestoredLog, SnapshotLogs, searchPacks } from '#engine'
import { RestoredMeta } from '#meta'
import { CryptoRandom, NodeBackends, NodeClock, NodeDisk, NodeFileReader, NodeHashing } from '#runtime'
import { ConfiguredArchives } from '#storage'
import { withAssignedId } from '../cluster/assigned-id.ts'
import { WAL_DIRECTORY } from '../compose/node.ts'
import { openStore } from '../ports.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { SILENT } from '../wiring/silent-logger.ts'
import { type RestoreReport, reportRestore, restoreText } from './archive-restore-report.ts'
import { directoryOfLog } from './log-directory.ts'
import { withBackupCounts } from './restore.ts'
import { RestoredEpochs } from './restored-epochs.ts'
import { RestoredIds } from './restored-ids.ts'
import { identify, keepPart, outcomeOf, partOf, type RestoredPart, soleMemberOf, sourceOf } from './restored-part.ts'

/** Collects the metadata and the log states of one snapshot. */
class SnapshotScan {
  readonly meta: RestoredMeta
  readonly logs = new SnapshotLogs()
  readonly ids = new RestoredIds()
  readonly epochs = new RestoredEpochs()
  readonly #archives: readonly Archive[]

  constructor(node: number, archives: readonly Archive[]) {
    this.#archives = archives
    this.meta = new RestoredMeta(node, GROUP)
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

/** The result of the read phase, which completes before anything is written. */
interface Plan {
  /** The configuration with the old cluster's group and stripe counts. */
  readonly config: Config
  readonly cluster: FoundCluster<SnapshotScan>
  readonly logs: readonly RestoredLog[]
  readonly groups: readonly RestoredGroup[]
  readonly report: RestoreReport
}

/**
 * Returns the report to print. Rejects with configInvalid, with conflict if data_path has data, with notFound if the archives are
 * empty, or with an archive's error.
 */
export async function restoreFromArchives(
  options: ArchiveRestoreOptions,
  given: LoadedConfig,
  environment: Readonly<Record<string, string | undefined>>,
  crash: (reason: Error) => void,
): Promise<string> {
  const loaded = await withAssignedId(new NodeFileReader(), given)
  const { config } = loaded
  const part = options.isCheck ? 'all' : partOf(config)
  if (config.archive.length === 0 || (hasLogs(config.roles) && !config.roles.includes('engine'))) {
    const text = 'pass the configuration of the new engine or meta node, with its [[archive]] tables'
    throw new PlatformError(ERROR_CODES.configInvalid, text)
  }
  const [clock, random] = [new NodeClock(), new CryptoRandom()]
  const disk = options.isCheck ? undefined : await NodeDisk.open(config.dataPath)
  if (disk !== undefined) await requireEmpty(disk)
  const outside = { hashing: new NodeHashing(1), files: new NodeFileReader(), backends: new NodeBackends(), environment }
  const archives = new ConfiguredArchives({ clock, random, logger: SILENT, ...outside }, config)
  try {
    const plan = await readPlan(archives.all(), options.cluster, loaded, soleMemberOf(part, config).nodeId)
    if (disk !== undefined) await write({ clock, disk, crash }, part, plan)
    const outcome = disk === undefined ? 'nothing was written' : outcomeOf(part, config.dataPath)
    return options.isJson ? `${JSON.stringify(plan.report)}\n` : restoreText(plan.report, clock.realtime(), outcome)
  } finally {
    await archives.stop()
  }
}

async function readPlan(archives: readonly Archive[], wanted: string | undefined, loaded: LoadedConfig, node: number): Promise<Plan> {
  const createScan = (): SnapshotScan => new SnapshotScan(node, archives)
  const clusters = await findClusters(archives, wanted, createScan)
  const cluster = await chooseCluster(clusters)
  const { newest, owner } = cluster
  const config = newest === undefined ? withoutSnapshot(cluster, loaded) : withBackupCounts(newest.head, loaded)
  const { meta, logs: known } = newest?.visitor ?? createScan()
  const kindOf = (log: number): LogKind | undefined => kindOfLog(log, config.engine.stripes, meta.logs.get(log))
  const hasLog = (log: number): boolean => (kindOf(log)?.storage ?? 'memory') !== 'memory'
  const found = await searchPacks(known, { archives, owner, hasLog })
  const logs = [...known.logs.values()]
    .filter(({ log }) => hasLog(log))
    .map((log) => new RestoredLog(log))
    .sort((a, b) => a.log - b.log)
  const groups = [
    ...[...meta.applied].map(([group, applied]) => ({ group, applied, directory: WAL_DIRECTORY })),
    ...logs.map(({ log }) => ({
      group: GROUP.log + log,
      applied: RESTORED_INDEX,
      directory: directoryOfLog(log, must(kindOf(log), 'only logs that the cluster has are restored')),
    })),
  ]
  return {
    config,
    cluster,
    logs,
    groups,
    report: reportRestore(clusters, cluster, logs, found, (log) => kindOf(log)?.holdsQueues === true),
  }
}

/** Packs do not record the stripe count, and a different count would map topics to the wrong logs. It must therefore be configured. */
function withoutSnapshot({ owner, damage }: FoundCluster<SnapshotScan>, { config, settings }: LoadedConfig): Config {
  if (settings.get(GROUP_COUNT_KEYS.stripes)?.source.kind !== 'default') return config
  const advice = `to restore its messages alone, without sessions, users and settings, set ${GROUP_COUNT_KEYS.stripes} to what it had`
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    [...damage, `cluster ${owner} has left no snapshot that can be used: ${advice}`].join('; '),
  )
}

function write(ports: Parameters<typeof openStore>[0], part: RestoredPart, plan: Plan): Promise<void> {
  const { config, cluster, logs } = plan
  const { disk, clock } = ports
  const { nodeId } = soleMemberOf(part, config)
  const open = async (): Promise<Kv> => {
    await identify(disk, part, config, cluster.newest?.head.hasFormat10)
    return await openStore(ports, config.dataPath)
  }
  const finish = async (): Promise<void> => {
    if (part === 'all') return
    const { owner, newest } = cluster
    const ends = endsOf(logs)
    // The old cluster may still be archiving, and each node looks at the archive at another time.
    const name = `the archive of ${owner} with ${plan.report.archivedMessages} messages and the snapshot of ${newest?.head.createdAt ?? 'no time'}`
    const source = sourceOf(name, [owner, newest?.head, [...ends]])
    const kv = await openStore(ports, config.dataPath)
    const entries = newest?.visitor.epochs.entries(ends, clock.realtime()) ?? []
    await keepPart({ disk, clock, kv }, part, config, { source, entries }).finally(() => kv.close())
  }
  const groups = plan.groups.filter(({ group }) => part !== 'metadata' || group < GROUP.log)
  return restoreStates(ports, { nodeId, open, pages: pagesOf(plan, part, clock.realtime()), groups, finish })
}

const endsOf = (logs: readonly RestoredLog[]): ReadonlyMap<number, number> => new Map(logs.map(({ log, end }) => [log, end]))

/** The snapshot is read once more, since the metadata may not fit into memory. */
async function* pagesOf({ config, cluster, logs }: Plan, part: RestoredPart, nowMs: number): AsyncGenerator<readonly KvPair[], void> {
  const meta = new RestoredMeta(soleMemberOf(part, config).nodeId, GROUP)
  if (cluster.newest !== undefined)
    for await (const page of snapshotPairs(cluster.newest)) yield page.flatMap((pair) => meta.take(pair) ?? [])
  yield meta.extraPairs()
  if (cluster.newest !== undefined) {
    const { ids, epochs } = cluster.newest.visitor
    yield [...ids.pairs(endsOf(logs)), ...(part === 'all' ? epochs.pairs(endsOf(logs), nowMs) : [])]
  }
  if (part !== 'metadata') for (const log of logs) yield* log.pages()
}
