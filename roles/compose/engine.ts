// SPDX-License-Identifier: Apache-2.0
// Composes the log engine, with a Raft group for each durable log.

import type { Config } from '#base/config/schema'
import { hasDurableLogs } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import {
  type ArchiveOptions,
  type EngineClusterOptions,
  type EngineMeta,
  EngineService,
  MemoryProposer,
  type SegmentStore,
  STRIPE_REPLICAS,
  topicLimits,
} from '#engine'
import type { DiskReserve, EntryCopies, LogStore, RaftGroup, RaftHost } from '#raft'
import { GROUP } from '../wiring/group-ids.ts'
import { IndependentGroups, segmentPressure, storeOf } from '../wiring/independent-groups.ts'
import { scrubTargets } from '../wiring/scrub-targets.ts'

const segmentStore = (host: RaftHost, segments: LogStore): SegmentStore => ({
  pressure: (wanted) => segmentPressure(segments.pressure(wanted), GROUP.log),
  reclaim: () => host.reclaimRetained(),
  beginFile: async () => segments.rollSegment?.(),
})

/** The segment store of a node without durable logs. */
const NO_FILES: SegmentStore = {
  pressure: () => ({ bytes: 0, freedBytes: 0, holders: [] }),
  reclaim: async () => {},
}

/** What the engine needs to replicate its logs in a cluster. */
export interface LogReplication {
  /** The initial members of new groups. The list must be identical on every founder. */
  readonly founders: readonly number[]
  readonly options: EngineClusterOptions
  /** `composeEngine` appends the stripes' groups to this list. */
  readonly groups: RaftGroup[]
  /** Fetches intact copies of corrupt entries from other nodes. */
  readonly copies?: EntryCopies | undefined
  readonly reserve?: DiskReserve | undefined
}

/** Rotates the founders by the log number, so that the stripes' voters are spread over all nodes. */
function stripeMembers(
  founders: readonly number[],
  log: number,
): { readonly voters: readonly number[]; readonly learners: readonly number[] } {
  const first = log % founders.length
  const rotated = [...founders.slice(first), ...founders.slice(0, first)]
  return { voters: rotated.slice(0, STRIPE_REPLICAS), learners: rotated.slice(STRIPE_REPLICAS) }
}

/** `meta` only has to provide retained messages and the log catalogue, so the simulator can test the engine on its own. */
export function composeEngine(
  ports: Ports,
  config: Config,
  host: RaftHost,
  meta: EngineMeta,
  segments: LogStore,
  shared?: LogReplication,
  archives?: ArchiveOptions,
): EngineService {
  const { stripes, memoryBytes, tailBytes, scrubRate, segmentBytes, independentLogsMax, retention } = config.engine
  const limits = {
    maxAgeMs: retention.maxAge,
    maxBytes: retention.maxBytes,
    intervalMs: retention.checkInterval,
    topics: topicLimits(config.topic),
  }
  const isEngine = config.roles.includes('engine')
  const keepsRecords = hasDurableLogs(config.roles)
  const scrubbed = scrubTargets(host, GROUP.log)
  const room = keepsRecords && {
    diskSpace: { disk: ports.disk, freeMinBytes: config.limits.diskFreeMin, reclaimLog: () => host.reclaimDurable() },
  }
  const relocateLog = (log: number, isRead: boolean): Promise<void> => host.locations.move(GROUP.log + log, isRead ? 'retained' : 'durable')
  const options = {
    ...room,
    ...(isEngine && archives && { archives }),
    node: config.nodeId,
    reserve: shared?.reserve,
    keepsRecords,
    relocateLog,
    stripes,
    memoryBytes,
    tailBytes,
    topicCacheBytes: config.engine.topicCacheBytes,
    scrubRate,
    scrubbed,
    independentLogsMax,
    retention: limits,
  }
  const groups = new IndependentGroups(host, ports, { firstGroup: GROUP.log, segmentBytes, keepsRecords, copies: shared?.copies })
  const files = keepsRecords ? segmentStore(host, segments) : NO_FILES
  const engine = new EngineService(ports, options, meta, files, groups, shared?.options)
  for (const { id, storage, machine } of engine.machines()) {
    // In-memory logs are local and not replicated.
    if (storage === 'memory') {
      const proposer = new MemoryProposer(machine, ports.crash, ports.clock.fastPath)
      engine.connect(id, proposer)
      proposer.lead()
      continue
    }
    const group = host.createGroup({
      id: GROUP.log + id,
      machine,
      store: storeOf(storage, keepsRecords),
      ...(shared && { ...(isEngine ? stripeMembers(shared.founders, id) : { voters: [] }), isRequired: false, onlyAtFirstStart: true }),
    })
    engine.connect(id, group, host.locations.reader(group), shared && group)
    shared?.groups.push(group)
  }
  return engine
}
