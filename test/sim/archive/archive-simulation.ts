// SPDX-License-Identifier: Apache-2.0
// One run of nodes with archives: under faults, then healed until everything is packed, read back and swept.
import { DeliveryOracle } from '../checker/delivery-oracle.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { compareReplicas } from '../cluster/broker/replica-checker.ts'
import { ClusterFaults } from '../cluster/cluster-faults.ts'
import { FinalChecks } from '../final-checks.ts'
import type { LogCollector } from '../port/logger.ts'
import { scenarioIn } from '../scenario.ts'
import type { SeedOptions } from '../seed-runner.ts'
import { ClientPool } from '../workload/client-pool.ts'
import { World } from '../world/world.ts'
import { ArchiveCluster } from './archive-cluster.ts'
import { type ArchiveConfiguration, drawArchiveConfiguration, isUnderPressure } from './archive-configuration.ts'
import { ArchiveFaults } from './archive-faults.ts'
import { ARCHIVE_SCENARIOS, type ArchiveScenario } from './archive-scenarios.ts'
import { Calls } from './calls.ts'
import { FinalPhase } from './final-phase.ts'
import { Ledger } from './ledger.ts'
import { Workload } from './workload.ts'

export interface ArchiveResult {
  readonly hash: string
  readonly events: number
  /** Records whose position is known, or messages that clients have published. */
  readonly records: number
  /** The number of records read or messages delivered. */
  readonly reads: number
  /** Faults and rare paths. */
  readonly reached: ReadonlyMap<string, number>
}

export class ArchiveSimulation {
  static readonly scenarios = Object.keys(ARCHIVE_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  readonly configuration: ArchiveConfiguration
  readonly #scenario: ArchiveScenario | undefined
  readonly #cluster: ArchiveCluster
  readonly #calls: Calls
  readonly #ledger: Ledger

  constructor({ seed, scenario, recording = false }: SeedOptions) {
    this.world = new World({ seed, recording })
    this.#scenario = scenarioIn<ArchiveScenario>(ARCHIVE_SCENARIOS, scenario)
    const drawn = drawArchiveConfiguration(this.world.random.stream('archive configuration'))
    this.configuration = this.#scenario?.configure(drawn) ?? drawn
    this.#cluster = new ArchiveCluster(this.world, this.configuration)
    this.log = this.#cluster.log
    this.#calls = new Calls(this.#cluster)
    this.#ledger = new Ledger(() => this.#cluster.realtimeMs, isUnderPressure(this.configuration.sizes))
  }

  /** Throws on the first violation. */
  async run(): Promise<ArchiveResult> {
    const { world, configuration } = this
    const cluster = this.#cluster
    await cluster.allServe()
    const sessions = configuration.hasSessions ? this.#createSessions() : undefined
    cluster.disturb()
    const ofNodes = new ClusterFaults(cluster.nodes, world.random.stream('faults'), configuration.cluster.faults)
    const ofArchives = new ArchiveFaults(cluster, world.random.stream('archive faults'))
    const runWorkload = async (): Promise<void> => {
      new Workload(cluster, this.#calls, this.#ledger, world.random.stream('workload'))
      await world.runFor(configuration.durationMs)
    }
    await (this.#scenario?.play?.({ cluster, calls: this.#calls, ledger: this.#ledger, runWorkload }) ?? runWorkload())
    for (const part of [ofNodes, ofArchives, this.#calls]) part.stop()
    cluster.heal()
    sessions?.clientPool.settle()
    await cluster.allServe()
    await sessions?.end.awaitDeliveries()
    const ending = new FinalPhase(cluster, this.#calls)
    await ending.catchUp()
    await ending.sweep()
    await (sessions === undefined ? ending.readAll(this.#ledger) : this.#readHistory(sessions.end))
    return {
      hash: `${world.trace.hash()}-${world.random.uint32().toString(16)}`,
      events: world.events,
      records: sessions?.oracle.published ?? this.#ledger.placed,
      reads: sessions?.oracle.deliveries ?? this.#ledger.reads,
      reached: new Map([...cluster.probe.counts(), ...ofNodes.counts(), ...(cluster.nodes.fullReplicas?.counts ?? [])]),
    }
  }

  /** MQTT clients, with the checkers that they have in any other run. */
  #createSessions(): { readonly clientPool: ClientPool; readonly oracle: DeliveryOracle; readonly end: FinalChecks } {
    const { world } = this
    const { nodes, network, probe } = this.#cluster
    const { workload } = this.configuration.cluster
    const oracle = new DeliveryOracle(nodes, () => world.nowMs)
    const clientPool = new ClientPool({ world, workload, network, oracle, server: nodes, portOf: (client) => nodes.portFor(client) })
    clientPool.createClients(world.random.stream('clients'))
    clientPool.createWorkers(world.random.stream('workers'), false)
    probe.reached('run.sessions')
    return { clientPool, oracle, end: new FinalChecks(world, network, oracle, clientPool) }
  }

  async #readHistory(end: FinalChecks): Promise<void> {
    const serving = this.#cluster.serving()
    await end.checkHistory(portOf(this.world.random.stream('reader').pick(serving).id))
    await this.world.runUntil(
      compareReplicas(serving.flatMap(({ id, program }) => (program ? [{ node: id, engine: program.engine.defaultTenant }] : []))),
    )
  }
}
