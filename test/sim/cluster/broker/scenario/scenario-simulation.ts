// SPDX-License-Identifier: Apache-2.0
// Runs one scenario. Afterwards the cluster is healed, every delivery guarantee must be met, and all log replicas must be equal.
import { DeliveryOracle } from '../../../checker/delivery-oracle.ts'
import { FinalChecks } from '../../../final-checks.ts'
import { LogCollector } from '../../../port/logger.ts'
import { SimNetwork } from '../../../port/network.ts'
import { SimProbe } from '../../../port/probe.ts'
import { World } from '../../../world/world.ts'
import { BrokerCluster } from '../broker-cluster.ts'
import { type BrokerConfiguration, drawBrokerConfiguration, withSettings } from '../broker-configuration.ts'
import { OwnerChecker } from '../owner-checker.ts'
import { compareReplicas } from '../replica-checker.ts'
import type { BrokerScenario } from './scenario.ts'
import { Stage } from './stage.ts'

/** Allows for leader rebalancing after startup. */
const CALM_MS = 12_000
/** With fewer replicas, writes would block when a scenario takes a node down. */
const REPLICAS = 'engine.default_replicas=3'

export class ScenarioSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: BrokerConfiguration
  readonly #scenario: BrokerScenario
  readonly #network: SimNetwork
  readonly #cluster: BrokerCluster
  readonly #oracle: DeliveryOracle
  readonly #stage: Stage

  constructor({
    seed,
    scenario,
    recording = false,
  }: { readonly seed: number; readonly scenario: BrokerScenario; readonly recording?: boolean }) {
    const world = new World({ seed, recording })
    this.world = world
    this.#scenario = scenario
    this.configuration = settled(drawBrokerConfiguration(world.random.stream('broker configuration')), scenario)
    this.log = new LogCollector(world)
    this.log.allowsSecondHistory = scenario.allowsSecondHistory ?? false
    this.#network = new SimNetwork(world, world.random.stream('network'), this.configuration.network)
    const probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    const cluster = new BrokerCluster(world, this.configuration, this.#network, this.log, probe)
    this.#cluster = cluster
    this.#oracle = new DeliveryOracle(cluster, () => world.nowMs)
    const stage = new Stage(cluster, this.#network, this.#oracle)
    this.#stage = stage
    new OwnerChecker(
      world,
      () => stage.clients,
      (node) => cluster.mayBeStale(node),
    )
  }

  get cluster(): BrokerCluster {
    return this.#cluster
  }

  /** Throws on the first violation. */
  async run(): Promise<void> {
    await this.#allServe()
    await this.world.runFor(CALM_MS)
    await this.#scenario.play(this.#stage)
    this.#cluster.thaw()
    this.#cluster.heal()
    this.#stage.settle()
    await this.#allServe()
    await new FinalChecks(this.world, this.#network, this.#oracle, this.#stage).awaitDeliveries()
    const nodes = this.#cluster.nodes()
    const replicas = nodes.flatMap(({ id, program }) => (program === undefined ? [] : [{ node: id, engine: program.engine.defaultTenant }]))
    await this.world.runUntil(compareReplicas(replicas))
  }

  #allServe(): Promise<void> {
    return this.#stage.until('all nodes serve', () => this.#cluster.isServing)
  }
}

/** A configuration without random faults: fast disks and network, and production's election timeouts. */
const settled = (
  drawn: BrokerConfiguration,
  { settings = [], nodes = 3, brokers = 0, identified = false, host }: BrokerScenario,
): BrokerConfiguration => ({
  ...drawn,
  moves: false,
  voters: nodes,
  brokers,
  sparesBrokers: true,
  votersServe: true,
  identified,
  faults: {},
  host: { ...drawn.host, ...host, tickMs: 80, timing: { electionTicks: 10, heartbeatTicks: 1 } },
  machine: { kv: { delayMs: 0.1, syncDelayMs: 2 }, disk: { delayMs: 0.1, syncDelayMs: 2 } },
  peers: { ...drawn.peers, delayMsMean: 1, reconnectMs: 100 },
  network: { ...drawn.network, delayMs: 1, stallRatio: 0, splitRatio: 0 },
  settings: withSettings(drawn.settings, [REPLICAS, ...settings]),
})
