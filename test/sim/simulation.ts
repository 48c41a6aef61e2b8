// SPDX-License-Identifier: Apache-2.0
// One run of a single node and its clients: under faults, then healed until every delivery guarantee is met (T9).
import type { ApiRoute } from '#contract/http/route'
import { EngineService } from '#engine'
import { ageInstallation } from './aged/ageing.ts'
import { DeliveryOracle } from './checker/delivery-oracle.ts'
import { drawConfiguration, type SimConfiguration } from './configuration.ts'
import { FinalChecks } from './final-checks.ts'
import { type Compose, SimNode } from './node.ts'
import type { AdminNode } from './operation/admin-client.ts'
import { LogCollector } from './port/logger.ts'
import { SimNetwork } from './port/network.ts'
import { SimProbe } from './port/probe.ts'
import { scenarioIn } from './scenario.ts'
import { SINGLE_PRESETS } from './single-presets.ts'
import { type InstallationOptions, storeBefore, withInstallation } from './upgrade/installation.ts'
import { UpgradeOperator, type UpgradeTarget } from './upgrade/upgrade-operator.ts'
import { ClientPool } from './workload/client-pool.ts'
import { FaultSchedule } from './workload/fault-schedule.ts'
import { SimFailure, World } from './world/world.ts'

export const MQTT_PORT = 1883

const STOP_MS_MAX = 30_000
const POLL_MS = 250

/** The node under test: production's composition, or a stand-in. */
export type ComposeConfigured = (configuration: SimConfiguration, onRoutes: (routes: readonly ApiRoute[]) => void) => Compose

export interface SimulationOptions extends InstallationOptions {
  readonly seed: number
  readonly scenario?: string
  readonly compose: ComposeConfigured
  readonly recording?: boolean
  /** Whether to include shared subscriptions, which the reference broker does not support. */
  readonly shares?: boolean
}

export interface SimulationResult {
  readonly hash: string
  readonly events: number
  readonly virtualMs: number
  readonly published: number
  readonly deliveries: number
  readonly faults: number
  readonly deaths: number
  /** Rare paths and how often they were reached. */
  readonly probes: ReadonlyMap<string, number>
}

export class Simulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: SimConfiguration
  readonly #node: SimNode
  readonly #network: SimNetwork
  readonly #probe: SimProbe
  readonly #oracle: DeliveryOracle
  readonly #shares: boolean
  readonly #clientPool: ClientPool
  readonly #upgrade: UpgradeOperator<AdminNode> | undefined
  #routes: readonly ApiRoute[] = []
  #faults: FaultSchedule | undefined

  constructor({ seed, scenario, compose, recording = false, shares = false, ...options }: SimulationOptions) {
    this.#shares = shares
    const world = new World({ seed, recording })
    this.world = world
    const drawn = drawConfiguration(world.random.stream('configuration'))
    this.configuration = withInstallation(scenarioIn(SINGLE_PRESETS, scenario)?.(drawn) ?? drawn, world.random, options)
    this.log = new LogCollector(world)
    this.#network = new SimNetwork(world, world.random.stream('network'), this.configuration.network)
    this.#probe = new SimProbe(world.random.stream('probe'), this.configuration.probe)
    const dependencies = { world, network: this.#network, log: this.log, probe: this.#probe }
    const onRoutes = (routes: readonly ApiRoute[]): void => {
      this.#routes = routes
    }
    this.#node = new SimNode(1, dependencies, this.configuration.node, compose(this.configuration, onRoutes))
    this.#oracle = new DeliveryOracle(this.#node, () => world.nowMs)
    const { workload, upgrade } = this.configuration
    if (upgrade !== undefined) this.#node.preload(storeBefore(upgrade, 1))
    this.#upgrade = upgrade && new UpgradeOperator(this.#upgradeTarget(), upgrade)
    const [server, network, oracle] = [this.#node, this.#network, this.#oracle]
    this.#clientPool = new ClientPool({ world, network, workload, oracle, server, portOf: () => MQTT_PORT })
  }

  /** Throws on the first violation. */
  async run(): Promise<SimulationResult> {
    const { world, configuration } = this
    this.#node.start()
    await this.#until('the node serves', 60_000, () => this.#node.serving)
    if (configuration.age !== undefined) {
      await ageInstallation({ world, probe: this.#probe, nodes: [this.#node], halt: () => this.#stop() }, configuration.age)
      this.#node.start()
      await this.#until('the aged node serves', 60_000, () => this.#node.serving)
    }
    if (this.#upgrade !== undefined) await this.#upgrade.prepare()
    this.#clientPool.createClients(world.random.stream('clients'))
    if (this.#shares) {
      const isCalm = configuration.workload.workerLeavesMs === undefined && configuration.probe.enabledRatio === 0
      this.#clientPool.createWorkers(world.random.stream('workers'), isCalm)
    }
    this.#faults = new FaultSchedule(world, world.random.stream('faults'), this.#node, configuration.faults)
    this.#upgrade?.start(configuration.workload.durationMs)
    await world.runFor(configuration.workload.durationMs)
    await this.#heal()
    const end = new FinalChecks(world, this.#network, this.#oracle, this.#clientPool)
    await end.awaitDeliveries()
    await end.checkKept(this.#clientPool.filter, MQTT_PORT, MQTT_PORT)
    await this.#stop()
    return {
      hash: this.hash(),
      events: world.events,
      virtualMs: world.nowMs,
      published: this.#oracle.published,
      deliveries: this.#oracle.deliveries,
      faults: this.#faults.faults,
      deaths: this.#node.deaths,
      probes: this.#probe.counts(),
    }
  }

  /** A hash of the trace so far, and the next random number (T5). */
  hash(): string {
    return `${this.world.trace.hash()}-${this.world.random.uint32().toString(16)}`
  }

  #upgradeTarget(): UpgradeTarget<AdminNode> {
    const node = this.#node
    const routes = (): readonly ApiRoute[] => this.#routes
    const engine = {
      get serving() {
        return node.serving
      },
      get incarnation() {
        return node.incarnation
      },
      get program() {
        return { routes: routes() }
      },
      note: (text: string) => node.note(text),
    }
    const viewOf = () => node.components.find((component) => component instanceof EngineService)?.defaultTenant
    const describe = (): string => `the node is ${node.serving ? 'serving' : 'not serving'}`
    return {
      world: this.world,
      network: this.#network,
      probe: this.#probe,
      withRole: () => [engine],
      servers: () => [engine],
      viewOf,
      describe,
    }
  }

  async #heal(): Promise<void> {
    this.#faults?.heal()
    this.#probe.heal()
    if (this.#upgrade !== undefined) await this.#upgrade.finish()
    this.#clientPool.settle()
    await this.#until('the node serves again', 60_000, () => this.#node.serving)
  }

  async #stop(): Promise<void> {
    let stopped = false
    this.world.schedule('check', undefined, 0, () => {
      this.#node.stop(() => {
        stopped = true
      })
    })
    await this.#until('the node stops', STOP_MS_MAX, () => stopped)
  }

  async #until(what: string, limitMs: number, holds: () => boolean): Promise<void> {
    if (!(await this.#reaches(limitMs, holds))) throw new SimFailure(`not within ${limitMs} ms: ${what}`)
  }

  /** Whether the condition becomes true before the deadline. */
  #reaches(limitMs: number, holds: () => boolean): Promise<boolean> {
    return this.world.reaches(limitMs, POLL_MS, holds)
  }
}
