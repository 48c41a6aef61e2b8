// SPDX-License-Identifier: Apache-2.0
// One run of an MQTT cluster: under faults, then with a minority down, then healed until every delivery guarantee is met (T9).

import { DeliveryOracle } from '../../checker/delivery-oracle.ts'
import { FinalChecks } from '../../final-checks.ts'
import { type OperationPlan, Operator, withPlan } from '../../operation/operator.ts'
import { LogCollector } from '../../port/logger.ts'
import { SimNetwork } from '../../port/network.ts'
import { SimProbe } from '../../port/probe.ts'
import type { SeedOptions } from '../../seed-runner.ts'
import { withInstallation } from '../../upgrade/installation.ts'
import { UpgradeOperator } from '../../upgrade/upgrade-operator.ts'
import { ClientPool } from '../../workload/client-pool.ts'
import { topicOf } from '../../workload/message-source.ts'
import type { SimRandom } from '../../world/random.ts'
import { World } from '../../world/world.ts'
import type { FaultKind } from '../cluster-configuration.ts'
import { ClusterFaults } from '../cluster-faults.ts'
import { waitUntil } from '../liveness.ts'
import type { Reduction } from '../minimize.ts'
import { reduced } from '../reduced.ts'
import { assembleLayout } from './assemble-layout.ts'
import { BrokerCluster, type BrokerNode } from './broker-cluster.ts'
import { type BrokerConfiguration, drawBrokerConfiguration, drawScalingConfiguration, withQuorumPolicy } from './broker-configuration.ts'
import { portOf } from './broker-program.ts'
import { OwnerChecker } from './owner-checker.ts'
import { checkBeginnings, compareReplicas } from './replica-checker.ts'
import { withRoleLayout } from './role-layout.ts'
import { ScalingOperator } from './scaling-operator.ts'
import { SplitOperator, type SplitPlan, withSplits } from './split-operator.ts'

/** How long clients keep running with a minority down. */
const MINORITY_MS = 4_000

export interface BrokerOptions extends SeedOptions, Partial<Reduction> {
  /** An operator changes the cluster meanwhile. */
  readonly scales?: boolean
  /** An operator splits groups meanwhile. */
  readonly splits?: boolean
  /** The seed also draws a role layout and what a loss of quorum does to clients. Without it every founder is a meta node and an engine. */
  readonly drawsRoles?: boolean
  readonly plan?: OperationPlan
  /** Changes the drawn configuration. */
  readonly adapt?: (drawn: BrokerConfiguration) => BrokerConfiguration
}

export interface BrokerResult {
  readonly hash: string
  readonly events: number
  readonly virtualMs: number
  readonly published: number
  readonly deliveries: number
  readonly stored: number
  readonly faults: ReadonlyMap<FaultKind, number>
  readonly probes: ReadonlyMap<string, number>
}

export class BrokerSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: BrokerConfiguration
  readonly #faultsForMs: number
  readonly #splitPlan: SplitPlan | undefined
  readonly #network: SimNetwork
  readonly #probe: SimProbe
  readonly #cluster: BrokerCluster
  readonly #oracle: DeliveryOracle
  readonly #clientPool: ClientPool
  readonly #operator: Operator | undefined

  constructor({
    seed,
    recording = false,
    scales = false,
    splits = false,
    drawsRoles = false,
    adapt = (drawn) => drawn,
    plan: operations,
    without = new Set(),
    faultsForMs = Number.POSITIVE_INFINITY,
    ...options
  }: BrokerOptions) {
    const world = new World({ seed, recording })
    this.world = world
    const draw = scales ? drawScalingConfiguration : drawBrokerConfiguration
    const plain = draw(world.random.stream('broker configuration'))
    const { configuration: drawn, plan } = splits ? withSplits(plain, world.random.stream('splits')) : { configuration: plain }
    this.#splitPlan = plan
    const hasLayout = drawsRoles && drawn.voters > 1
    const varied = hasLayout
      ? withQuorumPolicy(withRoleLayout(drawn, world.random.stream('role layout')), world.random.stream('quorum loss'))
      : drawn
    this.configuration = reduced(withPlan(withInstallation(adapt(varied), world.random, options), operations), without)
    const { network, workload } = this.configuration
    this.#faultsForMs = Math.min(faultsForMs, workload.durationMs)
    this.log = new LogCollector(world)
    this.#network = new SimNetwork(world, world.random.stream('network'), network)
    this.#probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    this.#cluster = new BrokerCluster(world, this.configuration, this.#network, this.log, this.#probe)
    this.#oracle = new DeliveryOracle(this.#cluster, () => world.nowMs)
    this.#clientPool = new ClientPool({
      world,
      workload,
      network: this.#network,
      oracle: this.#oracle,
      server: this.#cluster,
      portOf: (client) => this.#cluster.portFor(client),
    })
    this.#operator =
      operations &&
      new Operator(this.#cluster, operations, {
        topics: Array.from({ length: workload.topics }, (_, at) => topicOf(at, workload)),
        onDeletion: (deletion) => {
          for (const client of this.#clientPool.clients) client.onDeletion(deletion.topic)
          this.#oracle.onDeletion(deletion)
        },
        onRestore: (point) => {
          for (const client of this.#clientPool.clients) client.onRestore(point)
          this.#oracle.onRestore(point)
        },
      })
    new OwnerChecker(
      world,
      () => this.#clientPool.clients,
      (node) => this.#cluster.mayBeStale(node),
    )
  }

  get cluster(): BrokerCluster {
    return this.#cluster
  }

  /** Throws on the first violation. */
  async run(): Promise<BrokerResult> {
    const { world, configuration } = this
    if (configuration.layout !== undefined) await assembleLayout(this.#cluster)
    await this.#allServe()
    const upgrade = UpgradeOperator.of(this.#cluster)
    if (upgrade !== undefined) await upgrade.prepare()
    if (this.#operator !== undefined) await this.#operator.prepare()
    if (configuration.age !== undefined) await this.#cluster.age()
    this.#clientPool.createClients(world.random.stream('clients'))
    const { scaling, faults, workload } = configuration
    const plan = this.#splitPlan
    const isCalm = scaling === undefined && plan === undefined && Object.keys(faults).length === 0 && workload.workerLeavesMs === undefined
    this.#clientPool.createWorkers(world.random.stream('workers'), isCalm)
    this.#cluster.disturb()
    if (this.#operator !== undefined) this.#cluster.beginFaultPhase()
    this.#operator?.start()
    upgrade?.start(this.#faultsForMs)
    const injected = new ClusterFaults(this.#cluster, world.random.stream('faults'), faults)
    const operator = scaling
      ? new ScalingOperator(this.#cluster, world.random.stream('operator'), scaling)
      : plan && new SplitOperator(this.#cluster, this.#probe, world.random.stream('operator'), plan)
    await world.runFor(this.#faultsForMs)
    injected.stop()
    this.#cluster.heal()
    if (this.#operator !== undefined) await this.#operator.finish()
    if (operator !== undefined)
      await this.#until(
        'the operator is done',
        () => operator.left.length === 0,
        () => operator.left,
      )
    if (upgrade !== undefined) await upgrade.finish()
    // A log with one replica waits for its node.
    const isReplicated = !configuration.settings.includes('engine.default_replicas=1')
    if ('frozen' in configuration.faults && isReplicated) await this.#checkQuorumServes(world.random.stream('frozen'))
    this.#clientPool.settle()
    await this.#allServe()
    const end = new FinalChecks(world, this.#network, this.#oracle, this.#clientPool)
    await end.awaitDeliveries()
    // A slow disk's last operation can outlast the faults, and its node refuses clients meanwhile.
    const unready = (): readonly string[] => this.#cluster.servers().flatMap((node) => node.unready)
    if (unready().length > 0) await this.#until('all brokers are ready', () => unready().length === 0, unready)
    const reader = world.random.stream('reader')
    const anyPort = (): number => portOf(reader.pick(this.#cluster.servers()).id)
    await end.checkKept(this.#clientPool.filter, anyPort(), anyPort())
    const moves = (): readonly string[] => this.#cluster.placement?.unfinishedMoves() ?? []
    await this.#until('all moves are finished', () => moves().length === 0, moves)
    const replicas = this.#cluster
      .nodes()
      .flatMap(({ id, program }) => (program?.hasLogs !== true ? [] : [{ node: id, engine: program.engine.defaultTenant }]))
    const stored = await world.runUntil(compareReplicas(replicas))
    if (this.#cluster.fullReplicas !== undefined) checkBeginnings(replicas, (log) => this.#cluster.startOf(log))
    return {
      hash: this.hash(),
      events: world.events,
      virtualMs: world.nowMs,
      published: this.#oracle.published,
      deliveries: this.#oracle.deliveries,
      stored,
      faults: injected.counts(),
      probes: new Map([
        ...this.#probe.counts(),
        ...(this.#cluster.fullReplicas?.counts ?? []),
        ...(this.#cluster.placement?.counts ?? []),
        ...(operator?.counts ?? []),
      ]),
    }
  }

  /** A hash of the trace so far, and the next random number (T5). */
  hash(): string {
    return `${this.world.trace.hash()}-${this.world.random.uint32().toString(16)}`
  }

  /** Keeps the largest possible minority down until the clients have run for a while and all their messages are acknowledged. */
  async #checkQuorumServes(random: SimRandom): Promise<void> {
    const left: BrokerNode[] = [...this.#cluster.nodes()]
    const down: BrokerNode[] = []
    while ((down.length + 1) * 2 < this.configuration.voters) down.push(...left.splice(random.range(0, left.length - 1), 1))
    this.#cluster.freeze(down)
    await this.world.runFor(MINORITY_MS)
    this.#clientPool.settle()
    await this.#until('a majority answers every client', () => this.#clientPool.isSettled)
    this.#cluster.thaw()
  }

  #allServe(): Promise<void> {
    return this.#until('all nodes serve', () => this.#cluster.isServing)
  }

  #until(what: string, holds: () => boolean, details = () => this.#clientPool.unsettledClients()): Promise<void> {
    return waitUntil(this.world, this.configuration.host, what, holds, () => [this.#cluster.describe(), ...details()].join('\n  '))
  }
}
