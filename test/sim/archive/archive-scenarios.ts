// SPDX-License-Identifier: Apache-2.0
// The scenarios of archive runs. Each fixes the nodes, topics and faults that one mechanism of archiving needs.
import { must } from '#base/assert'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { fixedCluster } from '../cluster/broker/fixed-cluster.ts'
import type { FaultPeriods } from '../cluster/cluster-configuration.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import { type ArchiveCluster, machinesOf } from './archive-cluster.ts'
import type { ArchiveConfiguration, PlacedTopic } from './archive-configuration.ts'
import type { Calls } from './calls.ts'
import type { Ledger } from './ledger.ts'
import { append } from './workload.ts'

export interface ArchiveStage {
  readonly cluster: ArchiveCluster
  readonly calls: Calls
  readonly ledger: Ledger
  /** Starts the random workload, which lasts until `calls` stops, and resolves after the configured duration. */
  runWorkload(): Promise<void>
}

export interface ArchiveScenario {
  configure(drawn: ArchiveConfiguration): ArchiveConfiguration
  /** Replaces the fault phase. */
  play?(stage: ArchiveStage): Promise<void>
}

const KIB = 1024
/** Covers packing, `keep_local` and a few rounds of retention. */
const EVICTION_MS = 5_000
const HELD_MS = 5_000
const MOVE_MS_MAX = 20_000

const topicsOf = (storage: PlacedTopic['storage'], names: readonly string[]): readonly PlacedTopic[] =>
  names.map((name) => ({ name, storage, model: 'shared' }))

const replicasOn = ({ program }: BrokerNode) => (program === undefined ? [] : machinesOf(program))

/** Engine clients on one log, whose archived records leave the disks after a second. The archive has no faults. */
function fixed(drawn: ArchiveConfiguration, voters: number, names: readonly string[], faults?: FaultPeriods): ArchiveConfiguration {
  return {
    cluster: fixedCluster(drawn.cluster, voters, faults),
    hasSessions: false,
    sizes: { ...drawn.sizes, packBytes: 4 * KIB, packAgeMs: 1_000, tailBytes: 2 * KIB, retentionMs: 0, diskBytes: undefined },
    tables: ['kept/#', 'gone/#'].map((filter) => ({ filter, archive: 'first', keep_local: '1s' })),
    topics: topicsOf(drawn.topics[0]?.storage ?? 'segment', names),
    backend: { delayMs: 10, lossRatio: 0, lateRatio: 0, listLagMs: 0 },
    faults: { outagePeriodMs: undefined, deathRatio: 0, isolationRatio: 0 },
    orderMs: undefined,
    appendMs: 100,
    payloadBytesMax: 400,
    durationMs: 10_000,
  }
}

async function runInOutage({ cluster, runWorkload }: ArchiveStage): Promise<void> {
  for (const backend of cluster.backends.values()) backend.state = 'down'
  await runWorkload()
}

/** The sweeper lists each pack long before its log does. */
async function runWithHeldResponses({ cluster, runWorkload }: ArchiveStage): Promise<void> {
  const backend = must(cluster.backends.get('first'), 'the topics have an archive')
  const { onCall } = cluster
  cluster.onCall = (call, incarnation, name) => {
    if (call === 'put') backend.heldResponses.set(name, cluster.world.nowMs + HELD_MS)
    return onCall(call, incarnation, name)
  }
  await runWorkload()
  cluster.onCall = onCall
}

/** Nothing is evicted afterwards, so only the stored mark tells the restarted node that its copy has gaps. */
async function restartAfterEviction({ cluster, calls, runWorkload }: ArchiveStage): Promise<void> {
  await runWorkload()
  calls.stop()
  await cluster.world.runFor(EVICTION_MS)
  for (const node of cluster.nodes.nodes()) node.crash()
}

/** The source evicts records only after the new replica's snapshot, so only the backfill can mark the gaps in that copy. */
async function evictDuringMove(stage: ArchiveStage): Promise<void> {
  const { cluster, calls } = stage
  const { world, nodes, backends } = cluster
  await runInOutage(stage)
  calls.stop()
  const hostsLog = (node: BrokerNode): boolean => replicasOn(node).some(({ end }) => end > 0)
  const isBackfilling = (node: BrokerNode): boolean =>
    replicasOn(node).some(({ tables }) => tables.replicaModes.own?.mode === 'backfilling')
  const draining = nodes.order({ action: 'drain', node: must(nodes.nodes().find(hostsLog), 'three nodes have the log').id })
  await world.reaches(MOVE_MS_MAX, 1, () => nodes.nodes().some(isBackfilling))
  nodes
    .nodes()
    .find(isBackfilling)
    ?.pause(2 * EVICTION_MS)
  for (const backend of backends.values()) backend.heal()
  if (!(await world.runUntil(draining))) throw new LivenessBroken(`the node is not drained\n  ${nodes.describe()}`)
}

/** A snapshot tells the replica what was evicted, before its writer has stored the unarchived records of that range. */
async function searchDuringCatchUp({ cluster, calls, ledger }: ArchiveStage): Promise<void> {
  const { world, nodes } = cluster
  const [writer, follower] = [must(nodes.nodes()[0], 'there are three nodes'), must(nodes.nodes()[2], 'there are three nodes')]
  const publish = async (topic: string, count: number): Promise<void> => {
    calls.make('an append', writer, async ({ engine: { defaultTenant: engine } }) => {
      for (let left = count; left > 0; left--) await append(engine, ledger, engine.logOf('segment', topic), [ledger.send(topic, KIB)])
    })
    await cluster.until('the appends end', () => calls.waiting)
  }
  await publish('kept/0', 1)
  nodes.freeze([follower])
  await publish('kept/0', 80)
  await world.runFor(EVICTION_MS)
  const timeMs = cluster.realtimeMs
  await publish('plain/0', 4)
  await publish('kept/0', 8)
  await world.runFor(EVICTION_MS)
  nodes.thaw()
  const log = must(ledger.logs[0], 'the records are in a log')
  for (const endMs = world.nowMs + EVICTION_MS; world.nowMs < endMs; await world.runFor(5))
    if (follower.serving)
      calls.make('a search by time', follower, async ({ engine: { defaultTenant: engine } }, who) => {
        if (engine.describe(log) === undefined) return
        const { end } = engine.extent(log)
        ledger.checkPositionAt(who, log, timeMs, await engine.positionAt(log, timeMs), end)
      })
}

export const ARCHIVE_SCENARIOS = {
  'puts fail while a node restarts': {
    configure: (drawn) => ({
      ...fixed(drawn, 1, ['kept/0', 'kept/1', 'plain/0'], { crash: 3_000 }),
      // 'kept/1' stays on the disk too.
      tables: [
        { filter: 'kept/0', archive: 'first', keep_local: '1s' },
        { filter: 'kept/#', archive: 'first' },
      ],
      backend: { delayMs: 60, lossRatio: 0.3, lateRatio: 0.3, listLagMs: 0 },
      faults: { outagePeriodMs: undefined, deathRatio: 0.01, isolationRatio: 0 },
      appendMs: 40,
      durationMs: 15_000,
    }),
  },
  'a node restarts after its last eviction': {
    configure: (drawn) => ({ ...fixed(drawn, 1, ['kept/0', 'plain/0']), durationMs: 4_000 }),
    play: restartAfterEviction,
  },
  'the responses to puts are held up': {
    configure: (drawn) => {
      const base = fixed(drawn, 1, ['kept/0'])
      return { ...base, sizes: { ...base.sizes, deleteAfterMs: 30 } }
    },
    play: runWithHeldResponses,
  },
  'dense appends share the time of their chunk': {
    configure: (drawn) => ({ ...fixed(drawn, 1, []), topics: topicsOf('rocksdb', ['kept/0']), appendMs: 20, payloadBytesMax: 40 }),
  },
  'archived topics are removed': {
    configure: (drawn) => ({ ...fixed(drawn, 1, ['kept/0', 'gone/0', 'gone/1']), orderMs: 1_000 }),
  },
  'leaders are isolated during uploads': {
    configure: (drawn) => ({
      ...fixed(drawn, 3, ['kept/0']),
      faults: { outagePeriodMs: undefined, deathRatio: 0, isolationRatio: 0.5 },
      durationMs: 20_000,
    }),
  },
  'retention is due while the archive is down': {
    configure: (drawn) => {
      const base = fixed(drawn, 1, ['kept/0'])
      return { ...base, sizes: { ...base.sizes, retentionMs: 500 }, durationMs: 5_000 }
    },
    play: runInOutage,
  },
  'the disk fills up while the archive is down': {
    configure: (drawn) => {
      const base = fixed(drawn, 1, ['kept/0'])
      return { ...base, sizes: { ...base.sizes, diskBytes: 1024 * KIB }, appendMs: 40, payloadBytesMax: 4_000 }
    },
    play: runInOutage,
  },
  'a replica moves while local copies are evicted': {
    configure: (drawn) => ({ ...fixed(drawn, 4, ['kept/0', 'plain/0']), durationMs: 2_000 }),
    play: evictDuringMove,
  },
  'a replica is searched by time while it catches up from a snapshot': {
    configure: (drawn) => {
      const { cluster, sizes, ...base } = fixed(drawn, 3, [])
      const host = { ...cluster.host, trailingBytes: 4 * KIB }
      return { ...base, cluster: { ...cluster, host }, sizes: { ...sizes, segmentBytes: 8 * KIB } }
    },
    play: searchDuringCatchUp,
  },
} satisfies Record<string, ArchiveScenario>
