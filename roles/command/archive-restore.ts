// SPDX-License-Identifier: Apache-2.0
// `robustmq ctl archive restore`: rebuilds a cluster's data from its archives in an empty data directory. The archives are only read.
import { chooseCluster, type FoundCluster, findClusters, type RestoredGroup, requireEmpty, restoreStates, snapshotPairs } from '#backup'
import { must } from '#base/assert'
import { GROUP_COUNT_KEYS } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { ArchiveRestoreOptions } from '#cli'
import type { Archive } from '#contract/client/pack-store'
import { continuesPacks, kindOfLog, type LogKind, RESTORED_INDEX, RestoredLog, SnapshotLogs, searchPacks } from '#engine'
import { RestoredMeta } from '#meta'
import { CryptoRandom, NodeBackends, NodeClock, NodeDisk, NodeFileReader, NodeHashing } from '#runtime'
import { ConfiguredArchives } from '#storage'
import { markRestored } from '../cluster/data-directory.ts'
import { openIdentity } from '../cluster/identity.ts'
import { WAL_DIRECTORY } from '../compose/node.ts'
import { openStore } from '../ports.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { SILENT } from '../wiring/silent-logger.ts'
import { type RestoreReport, reportRestore, restoreText } from './archive-restore-report.ts'
import { directoryOfLog } from './log-directory.ts'
import { requireSoleFounder, withBackupCounts } from './restore.ts'
import { RestoredEpochs } from './restored-epochs.ts'
import { RestoredIds } from './restored-ids.ts'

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
  loaded: LoadedConfig,
  environment: Readonly<Record<string, string | undefined>>,
  crash: (reason: Error) => void,
): Promise<string> {
  const { config } = loaded
  if (config.archive.length === 0 || !config.roles.includes('engine')) {
    const text = 'pass the configuration of the new node, with its [[archive]] tables and the role engine'
    throw new PlatformError(ERROR_CODES.configInvalid, text)
  }
  if (!options.isCheck) requireSoleFounder(config)
  const [clock, random] = [new NodeClock(), new CryptoRandom()]
  const disk = options.isCheck ? undefined : await NodeDisk.open(config.dataPath)
  if (disk !== undefined) await requireEmpty(disk)
  const outside = { hashing: new NodeHashing(1), files: new NodeFileReader(), backends: new NodeBackends(), environment }
  const archives = new ConfiguredArchives({ clock, random, logger: SILENT, ...outside }, config)
  try {
    const plan = await readPlan(archives.all(), options.cluster, loaded)
    const { dataPath, nodeId } = config
    if (disk !== undefined) {
      const open = async () => {
        await openIdentity(disk, random, plan.config, { dataPath, dataDirectories: [] })
        await markRestored(disk, random)
        return await openStore({ clock, disk, crash }, dataPath)
      }
      await restoreStates({ disk, clock }, { nodeId, open, pages: pagesOf(plan, clock.realtime()), groups: plan.groups })
    }
    return options.isJson ? `${JSON.stringify(plan.report)}\n` : restoreText(plan.report, clock.realtime(), disk && dataPath)
  } finally {
    await archives.stop()
  }
}

async function readPlan(archives: readonly Archive[], wanted: string | undefined, loaded: LoadedConfig): Promise<Plan> {
  const createScan = (): SnapshotScan => new SnapshotScan(loaded.config.nodeId, archives)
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

/** The snapshot is read once more, since the metadata may not fit into memory. */
async function* pagesOf({ config, cluster, logs }: Plan, nowMs: number): AsyncGenerator<readonly KvPair[], void> {
  const meta = new RestoredMeta(config.nodeId, GROUP)
  if (cluster.newest !== undefined)
    for await (const page of snapshotPairs(cluster.newest)) yield page.flatMap((pair) => meta.take(pair) ?? [])
  yield meta.extraPairs()
  if (cluster.newest !== undefined) {
    const { ids, epochs } = cluster.newest.visitor
    const ends = new Map(logs.map(({ log, end }) => [log, end]))
    yield [...ids.pairs(ends), ...epochs.pairs(ends, nowMs)]
  }
  for (const log of logs) yield* log.pages()
}
