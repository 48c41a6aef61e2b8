// SPDX-License-Identifier: Apache-2.0
// Lists a node's components in start order. This folder contains only wiring, which production and the simulator share.

import { BackupState } from '#backup'
import { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { hasDurableLogs, isBrokerOnly } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import { type ProtocolFactory, TenantTable } from '#broker'
import { checksumOfEntry } from '#contract/record/packed-batch'
import { isBatch } from '#engine'
import { ClockCheckpoints, ClusterClock, RestoredCluster, splitRoutes, trialRoutes, upgradeRoutes } from '#meta'
import { BoundedDisk, DiskReserve, FileLogStore, type LogStore, MemoryLogStore, PeerCopies, RaftHost } from '#raft'
import { AllNodes, NodeAccessBarrier, withoutLimits } from '#server'
import { ConfiguredArchives } from '#storage'
import { composeAdmin, type NodeView } from '../wiring/admin.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { composeHealth } from '../wiring/health.ts'
import { type ArchiveDeps, archiveOptions, type NodeArchives } from './archives.ts'
import { composeAudit } from './audit.ts'
import { composeBackups } from './backups.ts'
import { composeEngine } from './engine.ts'
import { type ClusterLinks, composeMember } from './member.ts'
import { composeMemorySurvey } from './memory-survey.ts'
import { composeMessaging, PROTOCOLS, viewOf } from './messaging.ts'
import { composeMeta } from './meta.ts'
import { standalonePlacement } from './replicas.ts'
import { composeSecrets } from './secrets.ts'
import { configFacts } from './settings.ts'
import { composeSplits } from './splits.ts'
import { composeStorage } from './storage.ts'
import { composeMigration, composeUpgrade } from './upgrade.ts'

/** Directory of the write-ahead log below the data path. */
export const WAL_DIRECTORY = 'wal'

/** Space is reclaimed in whole files, so a full write-ahead log must span at least this many. */
const WAL_FILES = 4
const WAL_FILE_BYTES_MAX = 64 * 1024 * 1024

/** Directory of the logs of type segment. */
export const SEGMENT_DIRECTORY = 'segments'
/** Its files and their indexes that stay open. With the default limits, that is all of them. */
const SEGMENT_IDLE_FILES_MAX = 96

/** `cluster` is undefined for a standalone node without workers. */
export function composeNode(
  basePorts: Ports,
  config: Config,
  view: NodeView,
  cluster?: ClusterLinks,
  archives: NodeArchives = new ConfiguredArchives(basePorts, config),
  protocols = PROTOCOLS,
): readonly Component[] {
  const { first, ports, host, stores, alarms } = composeRaft(basePorts, config, cluster, archives)
  if (cluster !== undefined) return [...first, ...composeMember(ports, config, view, host, stores, alarms, protocols, cluster)]
  return [...first, archives, ...composeStandalone(ports, config, view, host, stores, alarms, protocols)]
}

/** The Raft host and its stores. The components of `first` start before anything that writes. */
export function composeRaft(basePorts: Ports, config: Config, cluster: ClusterLinks | undefined, archives: NodeArchives) {
  const { heartbeatInterval, electionTimeout } = config.meta
  const alarms = new Alarms(basePorts.clock, basePorts.logger, basePorts.metrics)
  const keepsRecords = hasDurableLogs(config.roles)
  const reserve =
    cluster !== undefined && keepsRecords ? new DiskReserve(basePorts.disk, basePorts.clock, config.limits.diskFreeMin) : undefined
  const storage = composeStorage(basePorts, alarms, cluster !== undefined && !isBrokerOnly(config.roles), reserve)
  const ports = { ...basePorts, disk: storage.disk, kv: storage.kv }
  const walFileBytes = Math.min(WAL_FILE_BYTES_MAX, config.engine.walBytes / WAL_FILES)
  const copies = cluster && new PeerCopies(ports, config.nodeId, cluster)
  const shared = copies && { copies }
  const walBounds = { segmentBytes: walFileBytes, ...cluster?.bounds?.wal }
  const wal = new FileLogStore(ports.disk, ports.clock, { directory: WAL_DIRECTORY, ...walBounds, ...shared })
  const { segmentBytes } = config.engine
  const segmentOptions = { directory: SEGMENT_DIRECTORY, segmentBytes, checksumOf: checksumOfEntry, ...shared }
  const segments = new FileLogStore(segmentDisk(ports.disk, config.engine), ports.clock, segmentOptions)
  const host = new RaftHost(
    { ...ports, disk: storage.bulkDisk },
    { durable: wal, ephemeral: new MemoryLogStore(), ...(keepsRecords && { retained: segments }) },
    {
      nodeId: config.nodeId,
      walBytesMax: config.engine.walBytes,
      dynamicGroupsFrom: GROUP.offset,
      ...(reserve && { diskQuota: { firstGroup: GROUP.log, isBulk: isBatch, reserve: reserve.reserveForReplica.bind(reserve) } }),
      alarms,
      diskHealth: storage.health,
      ...(cluster?.guard && { rejoinIndexes: cluster.guard.peers.rejoinIndexes }),
      tickMs: heartbeatInterval,
      timing: { heartbeatTicks: 1, electionTicks: Math.ceil(electionTimeout / heartbeatInterval) },
      ...cluster?.bounds?.host,
    },
    cluster?.transport,
  )
  copies?.serve(host)
  const stores = { segments, copies, reserve, archives, cacheDisk: basePorts.disk, random: basePorts.random }
  return { first: [...storage.components, ...(reserve ? [reserve] : [])], ports, host, stores, alarms }
}

/** The metadata, logs and messaging of a standalone node. */
export function composeData(
  basePorts: Ports,
  config: Config,
  view: NodeView,
  host: RaftHost,
  stores: ArchiveDeps & { readonly segments: LogStore },
  alarms: Alarms,
  protocols: readonly ProtocolFactory[],
) {
  const { segments, archives } = stores
  const clock = new ClusterClock(basePorts.clock, { isStandalone: true, holdMs: config.meta.clockJumpHold })
  const ports = { ...basePorts, clock }
  const meta = composeMeta(ports, config, host)
  const time = new ClockCheckpoints(clock, meta.tables, () => true, config.engine.qos0BatchTime > 0)
  const restored = new RestoredCluster(clock, meta.restoration)
  const backupState = new BackupState(clock, meta.tables)
  const tenants = new TenantTable(clock, meta.tables)
  const facts = configFacts(view, () => true)
  const migration = composeMigration(ports, config, view, { meta, tenants, archives, facts })
  // Stored topic settings may keep more than the file, so nothing expires until they are loaded.
  const engine = composeEngine(
    ports,
    withoutLimits(config),
    host,
    meta,
    segments,
    undefined,
    archiveOptions(stores, config, meta, backupState, migration),
  )
  const nodes = new AllNodes(config.nodeId, ports.clock)
  const audit = composeAudit(ports, config, view, meta, tenants)
  const { secrets, components: keys } = composeSecrets(ports, config, {
    meta,
    tenants,
    host,
    nodes,
    leads: () => true,
    voters: () => [config.nodeId],
  })
  const barrier = new NodeAccessBarrier(clock, nodes)
  const services = { meta, secrets, tenants, archives, nodes, barrier, alarms, audit, protocols, backupState, facts, migration }
  const memory = composeMemorySurvey(services.nodes, engine, undefined)
  const messaging = composeMessaging(ports, config, engine, { ...services, memory, copyProcesses: view.copyProcesses }, undefined)
  return { ...services, ports, restored, time, keys, engine, messaging }
}

function composeStandalone(...given: Parameters<typeof composeData>): readonly Component[] {
  const [, config, view, host] = given
  const { ports, meta, restored, time, keys, engine, messaging, ...services } = composeData(...given)
  const { secrets, tenants, archives, nodes, barrier, alarms, audit, backupState } = services
  const { clock } = ports
  const adminView = {
    ...viewOf(view, host, messaging),
    ...standalonePlacement(clock, config, host, engine, nodes),
    audit,
    tenants,
    barrier,
    secrets,
  }
  const splits = composeSplits(ports, meta, engine, nodes, tenants)
  const backups = composeBackups(ports, config, { host, meta, engine, archives, nodes, splits, state: backupState, tenants }, undefined)
  const watched = { ...adminView, components: [restored, time, ...messaging.components, ...backups.components] }
  const health = composeHealth(ports, config, alarms, nodes, watched, host)
  const upgrade = composeUpgrade(ports, config, view, meta, nodes, () => true)
  const routes = [
    ...messaging.routes,
    ...splitRoutes(splits),
    ...upgradeRoutes(upgrade),
    ...backups.routes,
    ...trialRoutes(meta.restoration),
    ...health.routes,
  ]
  const { server, access, management } = composeAdmin(ports, config, adminView, nodes, meta, routes, messaging, undefined)
  return [
    ...server,
    host,
    meta,
    restored,
    time,
    backupState,
    audit,
    audit.retention(config, () => true),
    tenants,
    ...keys,
    ...access,
    ...messaging.components,
    ...management,
    splits,
    ...backups.components,
    ...health.components,
    upgrade,
  ]
}

/** Bounding the descriptors adds to the cost of every commit, so it is left out where retention bounds the files. */
function segmentDisk(disk: Ports['disk'], { segmentBytes, retention }: Config['engine']): Ports['disk'] {
  const hasFewFiles = retention.maxBytes > 0 && (2 * retention.maxBytes) / segmentBytes <= SEGMENT_IDLE_FILES_MAX
  return hasFewFiles ? disk : new BoundedDisk(disk, SEGMENT_IDLE_FILES_MAX)
}
