// SPDX-License-Identifier: Apache-2.0
// Another simulation's run, with its faults and checkers, during which the stripes are split. The seed chooses the simulation.

import { must } from '#base/assert'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { asStandalone, type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { BrokerSimulation } from '../cluster/broker/broker-simulation.ts'
import { ScenarioSimulation } from '../cluster/broker/scenario/scenario-simulation.ts'
import { STRIPE_SCENARIOS } from '../cluster/broker/scenario/stripe-scenarios.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import { ExternalSimulation } from '../external/external-simulation.ts'
import type { InspectableRun } from '../failure.ts'
import { QueueSimulation } from '../queue/queue-simulation.ts'
import type { SeedOptions } from '../seed-runner.ts'
import { SplitOperator } from './split-operator.ts'

interface HostRun extends InspectableRun {
  readonly cluster: BrokerCluster
  run(): Promise<unknown>
}

const FINISH_MS_MAX = 120_000
const POLL_MS = 100

/** Dedicated logs are not split, so the topics use stripes. The clients' messages last as long as the splits. */
function onStripes(drawn: BrokerConfiguration): BrokerConfiguration {
  const { actionMs, burstMax, messagesPerClient, durationMs } = drawn.workload
  const workload = { ...drawn.workload, actionMs: Math.max(actionMs, (durationMs * (burstMax + 1)) / 4 / messagesPerClient) }
  return { ...drawn, workload, settings: withSettings(drawn.settings, ['engine.default_model=shared']) }
}

function standalone(drawn: BrokerConfiguration): BrokerConfiguration {
  const { frozen: _, ...faults } = drawn.faults
  return { ...asStandalone(onStripes(drawn)), faults }
}

/** A scenario requests its own splits. */
function scenario(options: SeedOptions): HostRun {
  const chosen = STRIPE_SCENARIOS[Math.floor(options.seed / 5) % STRIPE_SCENARIOS.length]
  return new ScenarioSimulation({ ...options, scenario: must(chosen, 'the index is in range') })
}

const RUNS: readonly (readonly [name: string, create: (options: SeedOptions) => HostRun])[] = [
  ['standalone', (options) => new BrokerSimulation({ ...options, adapt: standalone })],
  ['brokers', (options) => new BrokerSimulation({ ...options, adapt: onStripes })],
  ['roles', (options) => new BrokerSimulation({ ...options, drawsRoles: true, adapt: onStripes })],
  ['queues', (options) => new QueueSimulation(options)],
  ['scenario', scenario],
  ['brokers', (options) => new BrokerSimulation({ ...options, adapt: onStripes })],
  ['external', (options) => new ExternalSimulation(options)],
  ['roles', (options) => new BrokerSimulation({ ...options, drawsRoles: true, adapt: onStripes })],
  ['scaling', (options) => new BrokerSimulation({ ...options, drawsRoles: true, scales: true, adapt: onStripes })],
  ['scenario', scenario],
]

export class StripeSplitSimulation implements InspectableRun {
  readonly kind: string
  readonly #run: HostRun

  constructor(options: SeedOptions) {
    const [name, create] = RUNS[options.seed % RUNS.length] as (typeof RUNS)[number]
    this.kind = name
    this.#run = create(options)
  }

  get world(): InspectableRun['world'] {
    return this.#run.world
  }

  get log(): InspectableRun['log'] {
    return this.#run.log
  }

  get configuration(): InspectableRun['configuration'] {
    return this.#run.configuration
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const { cluster } = this.#run
    const { world, probe, configuration } = cluster
    const operator = new SplitOperator(cluster, world.random.stream('stripe splits'), configuration.workload.durationMs)
    if (this.kind === 'scenario') operator.stop()
    probe.reached(`run.${this.kind}`)
    await this.#run.run()
    operator.stop()
    if (!(await world.reaches(FINISH_MS_MAX, POLL_MS, () => operator.isDone)))
      throw new LivenessBroken(`the split has not finished\n  ${cluster.describe()}`)
    return new Map([...probe.counts()].filter(([name]) => name.includes('stripe-split') || /^(aged|run|upgrade)\./.test(name)))
  }
}
