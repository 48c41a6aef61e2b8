// SPDX-License-Identifier: Apache-2.0
// Kafka partitions on whole nodes. Under faults, quiet partitions stay in the write-ahead log and busy ones leave it, and nodes die
// during those moves. Then the cluster is left idle, and its quiescent groups must notice an isolated node and its return.
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { ArchiveCluster } from '../archive/archive-cluster.ts'
import { type ArchiveConfiguration, drawArchiveConfiguration } from '../archive/archive-configuration.ts'
import { Calls } from '../archive/calls.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { withSettings } from '../cluster/broker/broker-configuration.ts'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import { ClusterFaults } from '../cluster/cluster-faults.ts'
import { electionMsOf, LivenessBroken } from '../cluster/liveness.ts'
import type { LogCollector } from '../port/logger.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { PartitionLedger } from './partition-ledger.ts'

const PARTITIONS = 10
const FILE_BYTES = 64 * 1024
/** Two large records make a partition busy. */
const RECORD_BYTES = { small: 20, large: FILE_BYTES / 30 }
/** A move takes about this many syncs. */
const MOVE_SYNCS = 10
/** Allows for a few split votes. */
const FAILOVER_TIMEOUTS_MAX = 12

export class PartitionSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: ArchiveConfiguration
  readonly #cluster: ArchiveCluster
  readonly #calls: Calls
  readonly #random: SimRandom
  readonly #ledgers = Array.from({ length: PARTITIONS }, (_, index) => {
    return new PartitionLedger({ topic: index % 3 === 0 ? 'archived' : 'plain', topicId: 'a'.repeat(32), index })
  })

  constructor({ seed, recording = false }: { readonly seed: number; readonly recording?: boolean }) {
    this.world = new World({ seed, recording })
    this.#random = this.world.random.stream('partitions')
    this.configuration = drawConfiguration(this.world.random.stream('partition configuration'))
    this.#cluster = new ArchiveCluster(this.world, this.configuration)
    this.log = this.#cluster.log
    this.#calls = new Calls(this.#cluster)
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    await this.#cluster.allServe()
    await this.#runFaults()
    await this.#produceToAll(this.#random.pick(this.#cluster.nodes.nodes()))
    if (this.configuration.cluster.voters > 1) await this.#isolateWhileIdle()
    // Afterwards no record comes from memory.
    for (const node of this.#cluster.nodes.nodes()) node.crash()
    await this.#cluster.allServe()
    for (const node of this.#cluster.serving())
      await this.#forAll('all records are read', node, async ({ engine }, ledger) => {
        const log = engine.defaultTenant.partitions.find(ledger.name)
        return log !== undefined && (await ledger.verify(engine.defaultTenant, log)) >= ledger.end
      })
    return this.#cluster.probe.counts()
  }

  async #runFaults(): Promise<void> {
    const { world, configuration } = this
    const cluster = this.#cluster
    this.#startWorkload()
    cluster.disturb()
    cluster.probe.onMove = () => this.#dieSoon()
    const faults = new ClusterFaults(cluster.nodes, world.random.stream('faults'), configuration.cluster.faults)
    await world.runFor(configuration.durationMs)
    faults.stop()
    this.#calls.stop()
    cluster.heal()
    await cluster.allServe()
    await cluster.until('all calls end', () => this.#calls.waiting)
  }

  #startWorkload(): void {
    const random = this.#random
    const startMs = this.world.nowMs
    // About half of the partitions become busy during the run.
    const busyFromMs = this.#ledgers.map(() => startMs + 2 * random.fraction() * this.configuration.durationMs)
    this.#calls.repeat('a produce', random, { everyMs: 50, atOnce: 8 }, async (program) => {
      const ledger = random.pick(this.#ledgers)
      const isBusy = this.world.nowMs >= (busyFromMs[ledger.name.index] as number)
      await Promise.all(Array.from({ length: isBusy ? 2 : 1 }, () => produce(program, ledger, isBusy && random.chance(0.3))))
    })
    this.#calls.repeat('a read or trim', random, { everyMs: 400, atOnce: 2 }, async ({ engine }) => {
      const ledger = random.pick(this.#ledgers)
      const log = engine.defaultTenant.partitions.find(ledger.name)
      if (log === undefined) return
      const end = await ledger.verify(engine.defaultTenant, log)
      if (!random.chance(0.05)) return
      ledger.trimmed = Math.max(ledger.trimmed, end)
      await engine.defaultTenant.partitions.trim(log, end)
    })
  }

  #dieSoon(): void {
    const { nodes } = this.#cluster
    const node = nodes.nodes().find(({ incarnation }) => incarnation === this.world.eventIncarnation)
    if (!this.#random.chance(0.5 / this.configuration.cluster.voters)) return
    const ending = this.#random.pick(['crash', 'crash', 'kill', 'stop'] as const)
    const delayMs = this.#random.fraction() * MOVE_SYNCS * this.configuration.cluster.machine.disk.syncDelayMs
    this.world.schedule('fault', undefined, delayMs, () => void (nodes.isInFaultPhase && node?.[ending]()))
  }

  /** No request wakes a group while a step is awaited. */
  async #isolateWhileIdle(): Promise<void> {
    const { nodes } = this.#cluster
    await this.#cluster.until('all logs have three voters', () =>
      nodes
        .nodes()
        .flatMap(logsOf)
        .flatMap(({ id, conf }) => (conf.voters.length === 3 ? [] : `group ${id}`)),
    )
    await this.#untilQuiescent(nodes.nodes())
    const isolated = this.#random.pick(nodes.nodes().filter((node) => logsOf(node).some(({ role }) => role === 'leader')))
    const others = nodes.nodes().filter((node) => node !== isolated)
    for (const { id } of others) {
      nodes.peers.cut(id, isolated.id)
      nodes.peers.cut(isolated.id, id)
    }
    const hasFailedOver = (): boolean =>
      logsOf(isolated).every(({ role }) => role !== 'leader') &&
      others.flatMap(logsOf).every(({ leader }) => leader !== 0 && leader !== isolated.id)
    const limitMs = FAILOVER_TIMEOUTS_MAX * electionMsOf(this.configuration.cluster.host)
    if (!(await this.world.reaches(limitMs, 100, hasFailedOver)))
      throw new LivenessBroken(`idle logs of node ${isolated.id} did not fail over within ${limitMs} ms\n  ${nodes.describe()}`)
    await this.#produceToAll(this.#random.pick(others))
    await this.#untilQuiescent(others)
    nodes.peers.heal()
    await this.#untilQuiescent(nodes.nodes())
    await this.#cluster.until('all replicas catch up', () => {
      const commits = new Map(others.flatMap(logsOf).map(({ id, commit }) => [id, commit]))
      return logsOf(isolated).flatMap(({ id, applied }) => (applied === commits.get(id) ? [] : `group ${id}`))
    })
  }

  #untilQuiescent(nodes: readonly BrokerNode[]): Promise<void> {
    const awakeOn = ({ id, program }: BrokerNode): readonly string[] =>
      program?.host.awakeGroups().flatMap((group) => (group < GROUP.log ? [] : `node ${id} group ${group}`)) ?? [`node ${id} is down`]
    return this.#cluster.until('all logs quiesce', () => nodes.flatMap(awakeOn))
  }

  #produceToAll(node: BrokerNode): Promise<void> {
    return this.#forAll('every partition takes a record', node, (program, ledger) => produce(program, ledger, false))
  }

  /** Retries `work` until it has resolved with true for every partition. */
  #forAll(what: string, node: BrokerNode, work: (program: BrokerProgram, ledger: PartitionLedger) => Promise<boolean>): Promise<void> {
    const left = new Set(this.#ledgers)
    return this.#cluster.until(`node ${node.id}: ${what}`, () => {
      if (this.#calls.waiting.length === 0 && node.serving)
        for (const ledger of left)
          this.#calls.make(what, node, async (program) => void ((await work(program, ledger)) && left.delete(ledger)))
      return [...left].map(({ name }) => `partition ${name.index}`)
    })
  }
}

const logsOf = ({ program }: BrokerNode) => program?.host.groups().filter(({ id }) => id >= GROUP.log) ?? []

const produce = async ({ engine }: BrokerProgram, ledger: PartitionLedger, isLarge: boolean): Promise<boolean> =>
  await ledger.produce(
    engine.defaultTenant,
    await engine.defaultTenant.partitions.create(ledger.name, undefined),
    RECORD_BYTES[isLarge ? 'large' : 'small'],
  )

/** One node, three, or four between which replicas move. The write-ahead log is reclaimed every few seconds. */
function drawConfiguration(random: SimRandom): ArchiveConfiguration {
  const drawn = drawArchiveConfiguration(random)
  const { voters } = drawn.cluster
  const settings = withSettings(drawn.cluster.settings, ['engine.stripes=1', `engine.default_replicas=${Math.min(voters, 3)}`])
  const walBytes = 32 * 1024
  const host = { ...drawn.cluster.host, segmentBytes: walBytes / 4, walBytesMax: walBytes }
  return {
    ...drawn,
    // The Kafka protocol would delete the partitions, which belong to none of its topics.
    cluster: { ...drawn.cluster, protocols: [], brokers: 0, host, settings },
    sizes: { ...drawn.sizes, segmentBytes: FILE_BYTES, walBytes, retentionMs: 0, diskBytes: undefined },
    tables: [{ filter: 'archived', archive: 'first', keep_local: '1s' }],
    durationMs: 15_000,
  }
}
