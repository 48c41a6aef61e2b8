// SPDX-License-Identifier: Apache-2.0
// A cluster of whole nodes in any role layout, with producers for every kind of log: both types of stripe, partitions and a queue.
import type { Config } from '#base/config/schema'
import { Calls } from '../archive/calls.ts'
import { BrokerCluster, type BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { type BrokerConfiguration, drawBrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import { withRoleLayout } from '../cluster/broker/role-layout.ts'
import { HEARTBEAT_MS, WorkloadRun } from '../cluster/broker/workload-run.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { createLedgers, type LogLedger } from './log-ledgers.ts'

const KIB = 1024

/** Files are small, so that logs are soon compacted and new replicas need snapshots. */
export function drawReplicaCluster(random: SimRandom, engines: number): BrokerConfiguration {
  const drawn = drawBrokerConfiguration(random.stream('brokers'))
  const walBytes = 16 * KIB
  const timing = { tickMs: 100, timing: { electionTicks: 10, heartbeatTicks: 1 } }
  const uniform: BrokerConfiguration = {
    ...drawn,
    voters: engines,
    brokers: 0,
    votersServe: true,
    moves: false,
    // The protocols would delete the partitions and the queue, which they do not know.
    protocols: [],
    host: { ...drawn.host, ...timing, segmentBytes: walBytes / 4, walBytesMax: walBytes },
    settings: withSettings(drawn.settings, ['engine.stripes=1', 'engine.default_replicas=3', `meta.replicas=${engines === 1 ? 0 : 3}`]),
    adjust: (config): Config => ({
      ...config,
      engine: { ...config.engine, segmentBytes: 64 * KIB, walBytes, tailBytes: 4 * KIB },
      meta: { ...config.meta, heartbeatInterval: HEARTBEAT_MS },
    }),
  }
  return engines > 1 && random.chance(0.4) ? withRoleLayout(uniform, random.stream('roles')) : uniform
}

export class ReplicaCluster {
  readonly world: World
  readonly log: LogCollector
  readonly probe: SimProbe
  readonly nodes: BrokerCluster
  readonly run: WorkloadRun
  readonly #ledgers: readonly LogLedger[]
  #calls = new Calls(this)

  constructor(world: World, configuration: BrokerConfiguration, stripeRecordBytes?: number) {
    this.#ledgers = createLedgers(stripeRecordBytes)
    this.world = world
    this.log = new LogCollector(world)
    this.probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    const network = new SimNetwork(world, world.random.stream('network'), configuration.network)
    this.nodes = new BrokerCluster(world, configuration, network, this.log, this.probe)
    this.run = new WorkloadRun(this.nodes, world.random.stream('run'), () => [...this.#calls.waiting, this.nodes.describe()].join('\n  '))
  }

  /** The nodes that clients can use. */
  serving(): readonly BrokerNode[] {
    return this.nodes.servers().filter(({ serving }) => serving)
  }

  /** Resolves when all nodes serve and every log exists. */
  async start(): Promise<void> {
    await this.run.start()
    await this.produceToAll(this.serving().slice(0, 1))
  }

  /** Produces to random logs through random nodes, until `stopTraffic`. */
  startTraffic(random: SimRandom, everyMs: number): void {
    this.#calls = new Calls(this)
    this.#calls.repeat(
      'a produce',
      random,
      { everyMs, atOnce: 8 },
      async (program) => void (await random.pick(this.#ledgers).produce(program)),
    )
  }

  /** The produces that have no outcome yet. */
  get pendingCalls(): readonly string[] {
    return this.#calls.waiting
  }

  stopTraffic(): void {
    this.#calls.stop()
  }

  /** Resolves when every log has acknowledged a record from each of the nodes. */
  produceToAll(nodes: readonly BrokerNode[]): Promise<void> {
    return this.#forAll('every log takes a record', nodes, (ledger, program) => ledger.produce(program))
  }

  allowPurge(): void {
    for (const ledger of this.#ledgers) ledger.allowPurge?.()
  }

  /** Resolves when every node has read back all acknowledged records. */
  verify(): Promise<void> {
    return this.#forAll('all records are read', this.serving(), (ledger, program) => ledger.verify(program))
  }

  /** Retries `work` until it has resolved with true for every log and node. */
  #forAll(
    what: string,
    nodes: readonly BrokerNode[],
    work: (ledger: LogLedger, program: BrokerProgram) => Promise<boolean>,
  ): Promise<void> {
    const calls = new Calls(this)
    const left = new Set(nodes.flatMap((node) => this.#ledgers.map((ledger) => ({ node, ledger }))))
    return this.run.until(what, () => {
      if (calls.waiting.length === 0)
        for (const one of left)
          if (one.node.serving) calls.make(what, one.node, async (program) => void ((await work(one.ledger, program)) && left.delete(one)))
      return left.size === 0
    })
  }
}
