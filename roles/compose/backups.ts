// SPDX-License-Identifier: Apache-2.0
// Composes disaster recovery: backups, recovery points and metadata snapshots in archives, and their routes.

import {
  type ArchivesOfNode,
  archiveRoutes,
  audienceOf,
  type BackupState,
  ContinuousBackup,
  EntryHold,
  ExportService,
  GroupCollector,
  GroupExporter,
  pointRoutes,
  QueueBarrier,
  RemoteGroupSource,
  ReplicaQueries,
  reportArchiveAlarms,
  SeriesMarks,
  Snapshots,
  StateVersions,
  shareArchivedFindings,
} from '#backup'
import type { Alarms } from '#base/alarms'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { isBrokerNode } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import type { TenantTable } from '#broker'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { GroupRoutes } from '#contract/client/cluster/group-routes'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { SplitExclusion } from '#contract/client/cluster/split-exclusion'
import { notWhileReadOnly } from '#contract/client/restoration'
import type { TransactionBarrier } from '#contract/client/transaction-barrier'
import type { ApiRoute } from '#contract/http/route'
import type { EngineService } from '#engine'
import { MetaObjectCounter, type MetaService, type Roster } from '#meta'
import type { RaftHost } from '#raft'
import { guardArchives } from '#storage'
import type { DiskGuard } from '../cluster/disk-guard.ts'
import { backupGroups, groupLayout, replicaLayout } from '../wiring/backup-groups.ts'
import { aboutNode, backupsOf } from '../wiring/backup-source.ts'
import { GROUP } from '../wiring/group-ids.ts'
import type { NodeArchives } from './archives.ts'

export interface BackupComponents {
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
}

interface BackupCluster {
  readonly server: RpcServer
  readonly client: RpcClient
  readonly guard: DiskGuard | undefined
  readonly groupRoutes: Pick<GroupRoutes, 'isPlaced'>
  readonly others: () => readonly number[]
  readonly roster: Pick<Roster, 'serving'>
  readonly barrier: TransactionBarrier | undefined
}

interface BackupServices {
  readonly host: RaftHost
  readonly meta: MetaService
  /** Undefined on a meta-only node. */
  readonly engine: EngineService | undefined
  readonly archives: NodeArchives
  readonly nodes: ClusterQueries
  readonly splits: SplitExclusion
  readonly state: BackupState
  readonly tenants: TenantTable
}

/**
 * Every node serves the routes and exports its replicas. Engines make backups, the leader of log 0 writes snapshots, and the first engine
 * that serves writes recovery points.
 */
export function composeBackups(
  ports: Ports,
  config: Config,
  services: BackupServices,
  cluster: BackupCluster | undefined,
): BackupComponents {
  const { host, meta, engine, archives, nodes, splits, state, tenants } = services
  const exporter = new GroupExporter(ports, config.nodeId, host, groupLayout(ports.kv, config.nodeId, engine))
  const exportPorts = { ...ports, random: ports.random.stream('exports') }
  const exports = cluster ? [exporter, new ExportService(exportPorts, cluster.server, exporter)] : []
  const archiving = engine?.archives
  const idleRoutes = (): readonly ApiRoute[] => [...archiveRoutes(nodes, undefined), ...pointRoutes(nodes, undefined)]
  if (isBrokerNode(config.nodeId)) return { components: exports, routes: idleRoutes() }
  const backupPorts = { ...ports, random: ports.random.stream('recovery points'), logger: ports.logger.scope('backup') }
  const hold = new EntryHold(backupPorts, host, config.backup.archive !== '')
  const replicas = new ReplicaQueries(ports.clock, nodes, host, replicaLayout(engine), hold)
  host.uploadHold = hold
  if (engine === undefined || archiving === undefined) return { components: [...exports, hold], routes: idleRoutes() }
  const hosts = (): readonly number[] => [config.nodeId, ...(cluster?.others() ?? []).filter((node) => !isBrokerNode(node))]
  const barrier = cluster?.barrier && new QueueBarrier(exportPorts.random, cluster.barrier, nodes, hosts, engine.nodeQueues)
  const groups = backupGroups(config, meta, () => peersOf(ports, cluster), barrier)
  const collector = new GroupCollector(exportPorts, exporter, groups)
  const { restoration } = meta
  const writable = guardArchives(archives, restoration)
  const marks = new SeriesMarks(
    ports,
    nodes,
    (archive) => archiving.seriesMark(archive),
    () => [...peersOf(ports, cluster).keys()],
  )
  const versions = new StateVersions(nodes, {
    commitOf: (group) => host.localReplica(group)?.status().commit,
    peers: () => [...peersOf(ports, cluster).keys()],
    groups: () => collector.allGroups(),
    root: { group: GROUP.metadata, changes: () => meta.rootChanges },
  })
  // A node that waits for a quorum has not read the metadata yet.
  const clusterVersion = (): number => Math.max(VERSION_FLOOR, meta.compatibility.clusterVersion, cluster?.guard?.peers.clusterVersion ?? 0)
  let { backup } = config
  const reload = (next: Config): void => {
    backup = next.backup
  }
  const isUsedByCluster = (archive: string): boolean => archive === backup.archive || archiving.isNamedByDefaultTenant(archive)
  const snapshots = new Snapshots({ ...ports, random: ports.random.stream('snapshots'), logger: ports.logger.scope('archive') }, writable, {
    about: aboutNode(config),
    isWriter: () => host.isLeader(GROUP.log) && !restoration.isReadOnly,
    owner: () => archiving.owner(),
    mayDelete: (archive) => archiving.writer.mayDelete(archive),
    audienceOf: (archive) => audienceOf({ tenants, isUsedByCluster }, archive),
    audiencesUpToDate: () => tenants.upToDate(),
    seriesMark: (archive) => marks.of(archive),
    records: () => collector.records('tables'),
    stateVersion: () => versions.current(),
    inventory: () => new MetaObjectCounter(),
    splits,
    clusterVersion,
  })
  const continuous = new ContinuousBackup(backupPorts, config, {
    ...{ state, groups, replicas, barrier, collector },
    isStandalone: cluster === undefined,
    archives: writable,
    local: exporter,
    splits: engine.backupHolds.around(splits),
    about: () => ({ ...aboutNode(config), clusterVersion: clusterVersion() }),
    origins: () => restoration.origins,
    restoration,
    isWriter: () => cluster === undefined || cluster.roster.serving('engine')[0] === config.nodeId,
    owner: () => archiving.owner(),
    mayDelete: (archive) => archiving.writer.mayDelete(archive),
    intakeFrom: async () => (await engine.intakeEpochs?.firstNeeded()) ?? 0,
    archived: shareArchivedFindings(nodes, archiving.verifier, () => cluster?.roster.serving('engine') ?? [config.nodeId]),
  })
  const local = localArchives(archiving, archives, snapshots, collector)
  const paused = (): readonly string[] =>
    restoration.isReadOnly && !restoration.isTrial && archives.all().length > 0
      ? [notWhileReadOnly(restoration, 'nothing is archived')]
      : []
  let isStarted = false
  const start = async (): Promise<void> => {
    isStarted = true
  }
  const reportAlarms = (alarms: Alarms): void => {
    if (!isStarted) return
    const failures = [...paused(), ...archiving.warnings(), ...snapshots.warnings()]
    reportArchiveAlarms(alarms, archives, { failures, backlogs: archiving.report() }, ports.clock.realtime())
  }
  const collecting = {
    collector: () => (isStarted && cluster?.groupRoutes.isPlaced ? collector : undefined),
    barrier: () => (isStarted ? barrier : undefined),
    clusterId: () => cluster?.guard?.peers.lineage.clusterId,
    splits: engine.backupHolds.around(splits),
    clusterVersion,
  }
  return {
    components: [
      ...exports,
      hold,
      snapshots,
      continuous,
      {
        name: 'backups',
        start,
        reload,
        reportAlarms,
        warnings: () => [...paused(), ...archiving.origins.warnings()],
        stop: async () => {},
      },
    ],
    routes: [
      ...backupsOf(ports, config, host, engine, () => isStarted, collecting),
      ...archiveRoutes(nodes, local),
      ...pointRoutes(nodes, continuous),
    ],
  }
}

function localArchives(
  archiving: NonNullable<EngineService['archives']>,
  archives: NodeArchives,
  snapshots: Snapshots,
  collector: GroupCollector,
): ArchivesOfNode {
  return {
    list: () =>
      Promise.all(
        archiving.report().map(async (report) => ({
          ...report,
          description: archives.describe(report.name),
          logs: archiving.totalsByLog(report.name),
          oldestMs: await archiving.oldestMs(report.name),
          failures: report.failures.map(({ work, reason }) => `${work} fails: ${reason}`),
          conflict: archiving.writer.conflictIn(report.name),
          snapshots: snapshots.report(report.name),
        })),
      ),
    pack: async (withinMs) => {
      const before = new Set(await collector.allGroups())
      const packed = await archiving.packNow(withinMs)
      const logs = (await collector.allGroups()).filter((group) => group >= GROUP.log && before.has(group))
      return { packed, expected: logs.map((group) => group - GROUP.log) }
    },
    snapshot: () => snapshots.writeNow(),
    claim: async (name) => {
      const archive = archives.get(name)
      if (archive !== undefined) await archiving.writer.claim(archive)
      return archive !== undefined
    },
  }
}

/** The other nodes that store data. Before placement this node replicates every group. */
function peersOf({ clock }: Ports, cluster: BackupCluster | undefined): ReadonlyMap<number, RemoteGroupSource> {
  if (cluster?.groupRoutes.isPlaced !== true) return new Map()
  return new Map(
    cluster.others().flatMap((node) => (isBrokerNode(node) ? [] : [[node, new RemoteGroupSource(cluster.client, clock, node)]])),
  )
}
