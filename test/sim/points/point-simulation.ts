// SPDX-License-Identifier: Apache-2.0
// Any workload with continuous backup, under its faults and other operations. One recovery point replaces the cluster.
import { must } from '#base/assert'
import { ExternalSimulation } from '../external/external-simulation.ts'
import { GroupSimulation } from '../group/group-simulation.ts'
import { KafkaSimulation } from '../kafka/kafka-simulation.ts'
import { OperationSimulation, WORKLOADS, type Workload } from '../operation/operation-simulation.ts'
import type { OperationPlan } from '../operation/operator.ts'
import { scenarioIn } from '../scenario.ts'
import type { SeedOptions } from '../seed-runner.ts'
import { SimRandom } from '../world/random.ts'
import { drawPointConfiguration } from './point-configuration.ts'
import { POINT_SCENARIOS, type PointScenario } from './point-scenarios.ts'
import { Vault } from './vault.ts'

const ALL_WORKLOADS: readonly Workload[] = [
  ...WORKLOADS,
  ['kafka', (options) => new KafkaSimulation(options, false)],
  ['groups', (options) => new GroupSimulation(options)],
  ['external', (options) => new ExternalSimulation(options)],
]
const OTHER_OPERATIONS = ['split', 'changeStorage', 'drain', 'deleteTopic'] as const
/** The rounds of seeds take turns between one calm node, a calm cluster, and clusters of any size under faults. */
const ROUNDS = ['image', 'collected', undefined, undefined, undefined] as const

/** Six consecutive seeds are a round, in which each workload runs once. */
export class PointSimulation extends OperationSimulation {
  static readonly scenarios = Object.keys(POINT_SCENARIOS)

  constructor(options: SeedOptions) {
    const { seed } = options
    const random = new SimRandom(seed, 'points')
    const scenario = scenarioIn<PointScenario>(POINT_SCENARIOS, options.scenario)
    const workload = scenario?.workload ?? must(ALL_WORKLOADS[seed % ALL_WORKLOADS.length], 'the index is in range')
    const backup = scenario?.backup ?? ROUNDS[Math.floor(seed / ALL_WORKLOADS.length) % ROUNDS.length]
    const drawn = drawPointConfiguration(random.stream('backup'), backup !== undefined)
    const points = new Vault(scenario?.configure(drawn) ?? drawn)
    const others = scenario?.others ?? OTHER_OPERATIONS.filter((name) => random.chance(0.35) && (name !== 'drain' || backup !== 'image'))
    // The external workload grants archives only on a new installation: see `TenantArchiveSimulation`.
    const tenant = random.chance(0.3) && workload[0] !== 'external' ? 'acme' : undefined
    const plan: OperationPlan = {
      tenant,
      operations: ['restore', ...others],
      points,
      ...(backup && { backup }),
      ...(scenario?.adapt && { adapt: scenario.adapt }),
    }
    super({ ...options, plan }, workload)
    points.attach(this.cluster)
  }
}
