// SPDX-License-Identifier: Apache-2.0
// Composes the log engine, with a Raft group for each durable log.

import type { Config } from '#base/config/schema'
import { hasDurableLogs } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import type { GroupRoutes } from '#contract/client/cluster/group-routes'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { type ArchiveOptions, type EngineClusterOptions, type EngineMeta, EngineService, MemoryProposer, type SegmentStore } from '#engine'
import type { DiskReserve, EntryCopies, LogStore, RaftHost } from '#raft'
import { GROUP } from '../wiring/group-ids.ts'
import { IndependentGroups, segmentPressure, storeOf } from '../wiring/independent-groups.ts'
import { scrubTargets } from '../wiring/scrub-targets.ts'

const segmentStore = (host: RaftHost, segments: LogStore): SegmentStore => ({
  pressure: (wanted) => segmentPressure(segments.pressure(wanted), GROUP.log),
  reclaim: (isUrgent) => host.reclaimRetained(isUrgent),
  beginFile: async () => segments.rollSegment?.(),
})

/** The segment store of a node without durable logs. */
const NO_FILES: SegmentStore = {
  pressure: () => ({ bytes: 0, freedBytes: 0, holders: [] }),
  reclaim: async () => {},
}

/** What the engine needs to replicate its logs in a cluster. */
export interface LogReplication {
  readonly routes: GroupRoutes
  readonly options: Omit<EngineClusterOptions, 'routes' | 'isShuttingDown' | 'compatibility'>
  /** Fetches intact copies of corrupt entries from other nodes. */
  readonly copies: EntryCopies | undefined
  readonly reserve: DiskReserve | undefined
}

/** Translates between Raft group ids and the engine's log ids. */
const routesByLog = (routes: GroupRoutes): GroupRoutes => ({
  get isPlaced() {
    return routes.isPlaced
  },
  hostsOf: (log, founders) => routes.hostsOf(GROUP.log + log, founders),
  hasOneCopy: (log) => routes.hasOneCopy(GROUP.log + log),
  replicaOf: (log, founders) => routes.replicaOf(GROUP.log + log, founders),
  watch: (changed) =>
    routes.watch((group) => {
      if (group === undefined) changed(undefined)
      else if (group >= GROUP.log) changed(group - GROUP.log)
    }),
})

/** `meta` only has to provide retained messages and the log catalogue, so the simulator can test the engine on its own. */
export function composeEngine(
  ports: Ports,
  config: Config,
  host: RaftHost,
  meta: EngineMeta & { readonly isShuttingDown?: boolean },
  segments: LogStore,
  shared: LogReplication | undefined,
  archives: ArchiveOptions | undefined,
): EngineService {
  const { stripes, memoryBytes, tailBytes, scrubRate, segmentBytes, independentLogsMax, retention } = config.engine
  const isEngine = config.roles.includes('engine')
  const keepsRecords = hasDurableLogs(config.roles)
  const scrubbed = scrubTargets(host, GROUP.log)
  const spill = { disk: ports.disk, freeMinBytes: config.limits.diskFreeMin, queueBytesMax: config.limits.diskQueueMax }
  const diskSpace = { ...spill, reclaimLog: () => host.reclaimDurable() }
  const relocateLog = (log: number, isRead: boolean): Promise<void> => host.locations.move(GROUP.log + log, isRead ? 'retained' : 'durable')
  const options = {
    diskSpace: keepsRecords ? diskSpace : undefined,
    archives: isEngine ? archives : undefined,
    external: archives,
    node: config.nodeId,
    reserve: shared?.reserve,
    keepsRecords,
    relocateLog,
    stripes,
    splits: meta.tables && { tables: meta.tables, firstGroup: GROUP.log },
    memoryBytes,
    spill,
    tailBytes,
    topicCacheBytes: config.engine.topicCacheBytes,
    scrubRate,
    scrubbed,
    independentLogsMax,
    topics: TopicResolver.ofConfig(config),
    retentionIntervalMs: retention.checkInterval,
  }
  const groups = new IndependentGroups(host, ports, { firstGroup: GROUP.log, segmentBytes, keepsRecords, copies: shared?.copies })
  const files = keepsRecords ? segmentStore(host, segments) : NO_FILES
  const engine = new EngineService(
    ports,
    options,
    meta,
    files,
    groups,
    shared && {
      ...shared.options,
      compatibility: meta.compatibility,
      isShuttingDown: () => meta.isShuttingDown === true,
      routes: routesByLog(shared.routes),
    },
  )
  for (const { id, storage, machine } of engine.machines()) {
    // In-memory logs are local and not replicated.
    if (storage === 'memory') {
      const proposer = new MemoryProposer(machine, ports.crash, ports.clock.fastPath)
      engine.connect(id, proposer)
      proposer.lead()
      continue
    }
    const group = host.createGroup({ id: GROUP.log + id, machine, store: storeOf(storage, keepsRecords) })
    engine.connect(id, group, host.locations.reader(group))
  }
  return engine
}
