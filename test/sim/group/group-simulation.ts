// SPDX-License-Identifier: Apache-2.0
// Share groups and RocketMQ groups on whole nodes: first a round without faults, in which only the poison jobs may reach the delivery
// limit, and then under faults, after which every acknowledged job must be accounted for.

import { GROUP } from '../../../roles/wiring/group-ids.ts'
import type { StripeMachine } from '../../../src/engine/log/stripe-machine.ts'
import { machinesOf } from '../archive/archive-cluster.ts'
import { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { WorkloadRun } from '../cluster/broker/workload-run.ts'
import { KafkaLedger } from '../kafka/kafka-ledger.ts'
import { type OperatedOptions, Operator } from '../operation/operator.ts'
import { LogCollector } from '../port/logger.ts'
import { SimNetwork } from '../port/network.ts'
import { SimProbe } from '../port/probe.ts'
import { scenarioIn } from '../scenario.ts'
import { withInstallation } from '../upgrade/installation.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { drawGroupConfiguration, type GroupConfiguration, withGroupPlan } from './group-configuration.ts'
import type { GroupContext } from './group-ledger.ts'
import { GROUP_SCENARIOS } from './group-scenarios.ts'
import { GroupWorkload } from './group-workload.ts'

/** Covers the longest lease, which is that of a push consumer whose telemetry stream has failed, several times. */
const WAIT_MS_MAX = { calm: 40_000, afterFaults: 200_000 } as const
const POLL_MS = 100

export class GroupSimulation {
  static readonly scenarios = Object.keys(GROUP_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  readonly configuration: GroupConfiguration
  readonly #random: SimRandom
  readonly #context: GroupContext
  readonly #run: WorkloadRun
  readonly #workload: GroupWorkload
  readonly #operator: Operator | undefined

  constructor({ seed, scenario, recording = false, plan, ...options }: OperatedOptions) {
    const world = new World({ seed, recording })
    const plain = drawGroupConfiguration(world.random.stream('group configuration'))
    const drawn = scenarioIn(GROUP_SCENARIOS, scenario)?.(plain) ?? plain
    const configuration = withGroupPlan({ ...drawn, cluster: withInstallation(drawn.cluster, world.random, options) }, plan)
    this.world = world
    this.log = new LogCollector(world)
    this.configuration = configuration
    const network = new SimNetwork(world, world.random.stream('network'), configuration.cluster.network)
    const probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
    const cluster = new BrokerCluster(world, configuration.cluster, network, this.log, probe)
    const random = world.random.stream('clients')
    this.#random = world.random.stream('group faults')
    this.#context = { world, network, probe, cluster, configuration, random, ledger: new KafkaLedger(() => world.nowMs), jobs: new Map() }
    this.#run = new WorkloadRun(cluster, this.#random, () => cluster.describe())
    this.#workload = new GroupWorkload(this.#context)
    this.#operator = plan && new Operator(cluster, plan, this.#workload)
  }

  get cluster(): BrokerCluster {
    return this.#context.cluster
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const run = this.#run
    const workload = this.#workload
    await run.start()
    if (this.#operator !== undefined) await this.#operator.prepare()
    await run.finish('the groups are set up', workload.prepare(this.#operator?.admin))
    await this.cluster.age()
    const consumers = workload.consume().catch((error: unknown) => this.world.fail(error))
    for (let round = 0; round < this.configuration.calmRounds; round++) {
      await run.finish('the first jobs are stored', workload.calmRound())
      await this.#drain(workload, WAIT_MS_MAX.calm)
    }
    await run.underFaults(workload, this.configuration.durationMs, () => this.#disturb(), this.#operator)
    await this.#drain(workload, WAIT_MS_MAX.afterFaults)
    if (this.configuration.burst > 0) await this.#crashWhileParked(workload)
    workload.stopConsumers()
    await run.finish('the consumers have stopped', consumers)
    return this.#context.probe.counts()
  }

  async #drain(workload: GroupWorkload, timeoutMs: number): Promise<void> {
    if (!(await this.world.reaches(timeoutMs, POLL_MS, () => workload.outstanding === undefined))) throw workload.outstanding
  }

  /** The next leader must find the parked messages in the table. Random faults rarely fall into that period. */
  async #crashWhileParked(workload: GroupWorkload): Promise<void> {
    const parked = (): StripeMachine | undefined =>
      this.#replicas().find(({ tables }) => [...tables.queues.rangeQueues.values()].some(({ parkings }) => parkings.size > 0))
    await this.#run.finish('the burst is stored', workload.sendBurst())
    await this.world.reaches(WAIT_MS_MAX.calm, POLL_MS, () => parked() !== undefined || workload.outstanding === undefined)
    const replica = parked()
    if (replica !== undefined) {
      this.#context.probe.reached('group.parked')
      this.#context.cluster.leaderOf(GROUP.log + replica.log)?.crash()
    }
    await this.#drain(workload, WAIT_MS_MAX.afterFaults)
  }

  /** The replicas of the logs that groups consume. */
  #replicas(): readonly StripeMachine[] {
    return this.#context.cluster
      .withRole('engine')
      .flatMap(({ program }) => (program === undefined ? [] : machinesOf(program)))
      .filter(({ tables }) => tables.queues.rangeQueues.size > 0)
  }

  /** Crashes a broker, and with it some coordinators and sessions, or disturbs a log. */
  #disturb(): void {
    const random = this.#random
    const { cluster } = this.#context
    const brokers = cluster.servers()
    const logs = this.#replicas()
    if (brokers.length > 0 && random.chance(0.2)) random.pick(brokers).crash()
    else if (logs.length > 0) this.#run.disturbGroup(GROUP.log + random.pick(logs).log)
  }
}
