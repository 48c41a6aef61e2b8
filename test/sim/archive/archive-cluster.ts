// SPDX-License-Identifier: Apache-2.0
// Full nodes that share simulated archives, with accessors for the checkers.

import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { readTopicTable, type TopicRow } from '#base/config/topic-table'
import type { TopicSettingsClient, TopicTable } from '#contract/client/topic-settings-client'
import { parseIntakeName } from '#contract/record/external-record'
import { TopicSettings } from '#messaging'
import { MetaService } from '#meta'
import type { NodeArchives } from '../../../roles/compose/archives.ts'
import { parsePackName } from '../../../src/engine/archive/pack-name.ts'
import { StripeMachine } from '../../../src/engine/log/stripe-machine.ts'
import { BrokerCluster, type BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import { EPOCH_MS } from '../port/clock.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import type { Incarnation } from '../world/incarnation.ts'
import { SimFailure, type World } from '../world/world.ts'
import type { ArchiveConfiguration, ArchiveSetup } from './archive-configuration.ts'
import { type BackendObserver, calmBackend, SimBackend } from './backend.ts'
import { nodeArchives } from './node-archives.ts'
import { PackChecker } from './pack-checker.ts'
import { ARCHIVE_NAMES } from './topics.ts'
import { ArchiveViolation } from './violation.ts'

const RETENTION_ROUND_MS = 500
const MEASURE_MS = 500
const POLL_MS = 500
const WAIT_MS_MAX = 150_000
const FLUSH = { flushBytes: 8 << 20, flushIntervalMs: 5 }

/** Reports the archiving steps that have a probe, and logs that start to move. */
class StepProbe extends SimProbe {
  onStep: () => void = () => {}
  onMove: () => void = () => {}

  override reached(name: string): void {
    super.reached(name)
    if (name === 'raft.log.move') this.onMove()
    if (name.startsWith('engine.archive.') && !name.includes('read')) this.onStep()
  }
}

export class ArchiveCluster<Configuration extends ArchiveSetup = ArchiveConfiguration> {
  readonly world: World
  readonly configuration: Configuration
  readonly log: LogCollector
  readonly network: SimNetwork
  readonly probe: StepProbe
  readonly nodes: BrokerCluster
  readonly backends: ReadonlyMap<string, SimBackend>
  readonly packs: PackChecker
  onCall: BackendObserver['onCall'] = () => 0
  readonly removalWatchers: BackendObserver['onRemove'][] = []
  /** The peak disk usage of any node, the key-value store included. Measured only where the disk is small. */
  usedBytesMax = 0
  #diskBytes: number | undefined
  /** The owners in the names of all objects so far, and those of them from before a restore. */
  readonly #owners = new Set<string | undefined>()
  #lostOwners: ReadonlySet<string | undefined> = new Set()

  constructor(world: World, configuration: Configuration) {
    this.world = world
    this.configuration = configuration
    this.log = new LogCollector(world)
    this.network = new SimNetwork(world, world.random.stream('network'), configuration.cluster.network)
    this.probe = new StepProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    const observer: BackendObserver = {
      onCall: (call, incarnation, name) => {
        if (call === 'put') this.packs.noteLogs()
        if (call === 'put') this.#owners.add(ownerOf(name))
        return this.onCall(call, incarnation, name)
      },
      onRemove: (names) => {
        const inherited = names.find((name) => this.isInherited(name))
        if (inherited !== undefined)
          world.fail(new ArchiveViolation('objects', `the restored cluster deletes ${inherited} of the original`))
        this.packs.checkRemoval(names)
        for (const watcher of this.removalWatchers) watcher(names)
      },
      reached: (name) => this.probe.reached(name),
    }
    const calm = calmBackend(configuration.backend)
    this.backends = new Map(ARCHIVE_NAMES.map((name) => [name, new SimBackend(world, world.random.stream(name), calm, observer)]))
    const archiving = {
      archivesOf: (incarnation: Incarnation) => this.#archivesOf(incarnation),
      adjust: (config: Config) => this.#adjust(config),
    }
    this.nodes = new BrokerCluster(world, { ...configuration.cluster, ...archiving }, this.network, this.log, this.probe)
    this.packs = new PackChecker(world, () => this.nodes.nodes(), [...this.backends.values()], this.probe)
    this.#diskBytes = configuration.sizes.diskBytes
    this.#limitDisks()
  }

  /** The wall-clock time, which all nodes share. */
  get realtimeMs(): number {
    return EPOCH_MS + Math.floor(this.world.nowMs + must(this.nodes.nodes()[0], 'a cluster has a node').time.realtimeOffsetMs)
  }

  /** The nodes that are serving, including broker-only ones. */
  serving(): readonly BrokerNode[] {
    return this.nodes.servers().filter(({ serving }) => serving)
  }

  /** Whether the object belongs to the cluster that a restore has replaced. */
  isInherited(name: string): boolean {
    return this.#lostOwners.has(ownerOf(name))
  }

  onRestore(): void {
    this.#lostOwners = new Set([...this.#owners].filter((owner) => owner !== undefined))
    this.packs.onRestore((name) => this.isInherited(name))
  }

  disturb(): void {
    this.nodes.disturb()
    this.nodes.beginFaultPhase()
    for (const backend of this.backends.values()) backend.conditions = this.configuration.backend
  }

  /** Also enlarges the disks, which unarchived topics may have filled. */
  heal(): void {
    this.#diskBytes = undefined
    this.nodes.heal()
    for (const backend of this.backends.values()) backend.heal()
  }

  /** Runs the world until `left` returns no pending work. */
  async until(what: string, left: () => readonly string[]): Promise<void> {
    if (await this.world.reaches(WAIT_MS_MAX, POLL_MS, () => left().length === 0)) return
    throw new LivenessBroken([`not within ${WAIT_MS_MAX} ms: ${what}`, ...left().slice(0, 10), this.nodes.describe()].join('\n  '))
  }

  allServe(): Promise<void> {
    return this.until('all nodes serve', () => (this.nodes.isServing ? [] : ['some do not']))
  }

  /** The simulated key-value store does not count against the simulated disk by default. */
  #limitDisks(): void {
    if (this.#diskBytes === undefined) return
    for (const node of this.nodes.nodes()) {
      const storeBytes = storeBytesOf(node)
      this.usedBytesMax = Math.max(this.usedBytesMax, storeBytes + node.usedBytes())
      const ownBytes = node === this.nodes.nodes().at(-1) ? this.configuration.sizes.lastDiskBytes : undefined
      node.shareDisk(ownBytes ?? this.#diskBytes, storeBytes)
    }
    this.world.schedule('check', undefined, MEASURE_MS, () => this.#limitDisks())
  }

  #archivesOf(incarnation: Incarnation): NodeArchives {
    const { packBytes, packAgeMs, deleteAfterMs, flush = FLUSH } = this.configuration.sizes
    const never = Number.POSITIVE_INFINITY
    const limits = { packBytes, packAgeMs, deleteAfterMs, maxAgeMs: never, snapshotIntervalMs: never, ...flush }
    return nodeArchives([...this.backends].map(([name, backend]) => ({ name, store: backend.storeFor(incarnation), ...limits })))
  }

  #adjust(config: Config): Config {
    const { tables, sizes } = this.configuration
    const { segmentBytes, walBytes, tailBytes, cacheBytes, retentionMs, diskBytes } = sizes
    const retention = { ...config.engine.retention, maxAge: retentionMs, maxBytes: 0, checkInterval: RETENTION_ROUND_MS }
    const engine = { ...config.engine, segmentBytes, walBytes, tailBytes, topicCacheBytes: 1024, archiveCacheBytes: cacheBytes, retention }
    const limits = diskBytes === undefined ? config.limits : { ...config.limits, diskFreeMin: Number.POSITIVE_INFINITY }
    const adjusted = { ...config, engine, limits, topic: tables.map(rowOf) }
    return this.configuration.cluster.adjust?.(adjusted) ?? adjusted
  }
}

const ownerOf = (name: string): string | undefined => (parsePackName(name) ?? parseIntakeName(name))?.owner

export function rowOf(table: TopicTable): TopicRow {
  const reading = readTopicTable('drawn', table)
  if (reading.kind === 'refused') throw new SimFailure(`a drawn table is refused: ${JSON.stringify(reading.problems)}`)
  return reading.row
}

export function storeBytesOf({ stored }: BrokerNode): number {
  let bytes = 0
  stored.walk('', '\xff', false, (key, value) => {
    bytes += key.length + value.length
    return true
  })
  return bytes
}

/** The state machines of a node's full replicas, excluding those that only cache recent records. */
export const machinesOf = ({ engine }: BrokerProgram): readonly StripeMachine[] =>
  engine.machines().flatMap(({ machine }) => (machine instanceof StripeMachine && machine.stored !== undefined ? [machine] : []))

export const settingsOf = ({ components }: BrokerProgram): TopicSettingsClient =>
  must(
    components.find((component) => component instanceof MetaService),
    'a node has the meta service',
  ).defaultTenant.topicSettings

/** Lets the side effects of earlier changes act. False if none was held. */
export async function confirmHolds({ components }: BrokerProgram): Promise<boolean> {
  const settings = components.find((component) => component instanceof TopicSettings)
  const holds = settings?.holds ?? []
  for (const { id } of holds) await settings?.release(id)
  return holds.length > 0
}
