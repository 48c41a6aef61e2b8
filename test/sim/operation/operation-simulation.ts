// SPDX-License-Identifier: Apache-2.0
// Another simulation's run, with its faults and checkers, under operations. The seed chooses the workload.

import { must } from '#base/assert'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { BrokerSimulation } from '../cluster/broker/broker-simulation.ts'
import { drawWorkloadCluster, HEARTBEAT_MS } from '../cluster/broker/workload-run.ts'
import { ExternalSimulation } from '../external/external-simulation.ts'
import type { InspectableRun } from '../failure.ts'
import { GroupSimulation } from '../group/group-simulation.ts'
import { KafkaSimulation } from '../kafka/kafka-simulation.ts'
import { LinkSimulation } from '../link/link-simulation.ts'
import { QueueSimulation } from '../queue/queue-simulation.ts'
import { scenarioIn } from '../scenario.ts'
import { SimRandom } from '../world/random.ts'
import { SPREAD_MS } from './operation.ts'
import { HANDOVER_SCENARIOS, OPERATION_SCENARIOS, type OperationScenario, RESTORE_SCENARIOS } from './operation-scenarios.ts'
import { OPERATIONS } from './operations.ts'
import { drawPlan, type OperatedOptions, type OperationPlan } from './operator.ts'

interface HostRun extends InspectableRun {
  readonly cluster: BrokerCluster
}

/** Each client publishes about every 200 ms, for as long as the operations may take. Among many topics, a retained message lasts. */
function drawMqttCluster({ seed, plan }: OperatedOptions): BrokerConfiguration {
  const random = new SimRandom(seed, 'mqtt')
  const drawn = plan?.backup === undefined ? drawWorkloadCluster(random) : withBusyWindows(drawWorkloadCluster(random))
  const hasManyTopics = random.chance(0.3)
  const traffic = { durationMs: 2 * SPREAD_MS, messagesPerClient: 200, actionMs: 100 * (drawn.workload.burstMax + 1) }
  return {
    ...drawn,
    workload: { ...drawn.workload, ...traffic, ...(hasManyTopics && { topics: 100, retainRatio: 0.5 }) },
    settings: withSettings(drawn.settings, hasManyTopics ? ['engine.default_model=shared'] : []),
    adjust: (config) => ({ ...config, meta: { ...config.meta, heartbeatInterval: HEARTBEAT_MS } }),
  }
}

/** Distant clients that stay connected have QoS 2 exchanges in flight during any backup. */
function withBusyWindows(drawn: BrokerConfiguration): BrokerConfiguration {
  const weights = { ...drawn.workload.weights, disconnect: 0, reset: 0, vanish: 0, takeover: 0, stall: 0 }
  const workload = { ...drawn.workload, weights, clients: 6, burstMax: 1, cleanStartRatio: 0, expiryRatio: 0 }
  const settings = withSettings(drawn.settings, ['mqtt.inflight_max=1024', 'mqtt.receive_maximum=1024'])
  return { ...drawn, workload, settings, network: { ...drawn.network, delayMs: 200 } }
}

export type Workload = readonly [name: string, create: (options: OperatedOptions) => HostRun]

export const WORKLOADS: readonly Workload[] = [
  ['mqtt', (options) => new BrokerSimulation({ ...options, adapt: () => drawMqttCluster(options) })],
  ['queues', (options) => new QueueSimulation(options)],
  ['links', (options) => new LinkSimulation(options)],
]

const workloadOf = (seed: number): Workload => must(WORKLOADS[seed % WORKLOADS.length], 'the index is in range')

/** A replica is dropped when it has moved to another node. */
const REPORTED_PROBES = /^(aged|backup|operation|points|tenant|upgrade)\.|handover\.|^(stripe-split\.completed|replica\.dropped)$/

export class OperationSimulation implements InspectableRun {
  readonly world: InspectableRun['world']
  readonly log: InspectableRun['log']
  readonly configuration: OperationPlan & { readonly workload: string; readonly host: unknown }
  readonly #run: HostRun

  /** A scenario is the subclass's, and does not concern the workload's own simulation. */
  constructor({ scenario: _, ...options }: OperatedOptions, [workload, create] = workloadOf(options.seed)) {
    const plan = options.plan ?? drawPlan(options.seed)
    this.#run = create({ ...options, plan })
    this.world = this.#run.world
    this.log = this.#run.log
    this.configuration = { host: this.#run.configuration, workload, ...plan }
  }

  get cluster(): BrokerCluster {
    return this.#run.cluster
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const { workload, tenant = 'default' } = this.configuration
    await this.#run.run()
    const probes = [...this.#run.cluster.probe.counts()].filter(([name]) => REPORTED_PROBES.test(name))
    return new Map([...probes, [`run.${workload}.${tenant}`, 1]])
  }
}

/** The arguments of `OperationSimulation`: those of the scenario that the options name, or else `plan` with the seed's workload. */
function planned(options: OperatedOptions, scenarios: Record<string, OperationScenario>, plan: OperationPlan): [OperatedOptions, Workload] {
  const scenario = scenarioIn(scenarios, options.scenario)
  const [workload, create] = WORKLOADS.find(([name]) => name === scenario?.workload) ?? workloadOf(options.seed)
  return [
    { ...options, plan: scenario === undefined ? plan : { ...scenario, tenant: plan.tenant } },
    [workload, scenario?.create ?? create],
  ]
}

/** One or two operations of any kind, under the workload's faults. */
export class MixedOperationSimulation extends OperationSimulation {
  static readonly scenarios = Object.keys(OPERATION_SCENARIOS)

  constructor(options: OperatedOptions) {
    super(...planned(options, OPERATION_SCENARIOS, drawPlan(options.seed)))
  }
}

const BACKUPS = ['image', 'collected', 'survivor'] as const

/** Only a restore, without random faults. Nine consecutive seeds give each workload each kind of backup. */
export class RestoreSimulation extends OperationSimulation {
  static readonly scenarios = Object.keys(RESTORE_SCENARIOS)

  constructor(options: OperatedOptions) {
    const backup = must(BACKUPS[Math.floor(options.seed / WORKLOADS.length) % BACKUPS.length], 'the index is in range')
    super(...planned(options, RESTORE_SCENARIOS, { tenant: drawPlan(options.seed).tenant, operations: ['restore'], backup }))
  }
}

/** Only storage changes. The seeds take turns between one calm node, a calm cluster, and a cluster under faults. */
export class HandoverSimulation extends OperationSimulation {
  static readonly scenarios = Object.keys(HANDOVER_SCENARIOS)

  constructor(options: OperatedOptions) {
    const backup = (['image', 'survivor', undefined] as const)[Math.floor(options.seed / WORKLOADS.length) % 3]
    const plan: OperationPlan = { tenant: drawPlan(options.seed).tenant, operations: ['changeStorage'], ...(backup && { backup }) }
    super(...planned(options, HANDOVER_SCENARIOS, plan))
  }
}

/** Every fourth seed has only a restore, without random faults, and takes the kinds of backup in turn. */
function drawMixedPlan(seed: number): OperationPlan {
  const plan = drawPlan(seed)
  if (seed % 4 !== 0) return plan
  return { tenant: plan.tenant, operations: ['restore'], backup: must(BACKUPS[(seed / 4) % BACKUPS.length], 'the index is in range') }
}

export class KafkaOperationSimulation extends OperationSimulation {
  constructor(options: OperatedOptions) {
    const plan = drawMixedPlan(options.seed)
    // The client that trims and deletes shared partitions must know every offset.
    const hasSharedPartitions = !plan.operations.includes('restore') && new SimRandom(options.seed, 'shared partitions').chance(0.4)
    super({ ...options, plan }, ['kafka', (planned) => new KafkaSimulation(planned, hasSharedPartitions)])
  }
}

export class GroupOperationSimulation extends OperationSimulation {
  constructor(options: OperatedOptions) {
    super({ ...options, plan: drawMixedPlan(options.seed) }, ['groups', (planned) => new GroupSimulation(planned)])
  }
}

/** In `default`, so the operations of a tenant give way to the deletion of a topic. */
export class ExternalOperationSimulation extends OperationSimulation {
  constructor(options: OperatedOptions) {
    const drawn = drawMixedPlan(options.seed)
    const operations = [...new Set(drawn.operations.map((name) => (OPERATIONS[name].needsTenant ? 'deleteTopic' : name)))]
    super({ ...options, plan: { ...drawn, operations, tenant: undefined } }, ['external', (planned) => new ExternalSimulation(planned)])
  }
}

/** A tenant's MQTT clients on external topics. The installation is new, because a grant needs a finalized upgrade. */
export class TenantArchiveSimulation extends OperationSimulation {
  constructor(options: OperatedOptions) {
    const plan = { ...drawMixedPlan(options.seed), tenant: 'acme' }
    super({ ...options, plan, drawsInstallation: false }, ['external', (planned) => new ExternalSimulation(planned, (drawn) => drawn)])
  }
}
