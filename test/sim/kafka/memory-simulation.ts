// SPDX-License-Identifier: Apache-2.0
// A Kafka topic in memory on whole nodes, whose homes crash, stop and are cut off. Three consecutive seeds have faults alone, faults with
// operations, and a restore alone.
import { must } from '#base/assert'
import { WorkloadRun } from '../cluster/broker/workload-run.ts'
import type { InspectableRun } from '../failure.ts'
import { drawPlan, type OperatedOptions, type OperationPlan, Operator } from '../operation/operator.ts'
import type { ClientContext } from './kafka-client.ts'
import type { KafkaConfiguration } from './kafka-configuration.ts'
import { kafkaClusterOf } from './kafka-simulation.ts'
import { MemoryWorkload, TOPIC } from './memory-workload.ts'

const BACKUPS = ['image', 'collected', 'survivor'] as const
const DURATION_MS = 12_000
/** Outlasts a fence that is still due, the late copies of requests, and the time that an MQTT client takes to notice a dead broker. */
const SETTLE_MS = 25_000

function planOf(seed: number): OperationPlan | undefined {
  if (seed % 3 === 0) return undefined
  const plan = drawPlan(seed)
  if (seed % 3 === 1) return plan
  return { tenant: plan.tenant, operations: ['restore'], backup: must(BACKUPS[Math.floor(seed / 3) % 3], 'the index is in range') }
}

/** The topic needs a finalized upgrade, and has no stored offsets to age. */
const finalized = ({ cluster, ...rest }: KafkaConfiguration): KafkaConfiguration => ({
  ...rest,
  cluster: { ...cluster, age: undefined, ...(cluster.upgrade && { upgrade: { ...cluster.upgrade, finalizes: 'before the load' } }) },
})

export class MemoryTopicSimulation implements InspectableRun {
  readonly world: InspectableRun['world']
  readonly log: InspectableRun['log']
  readonly configuration: KafkaConfiguration & { readonly plan: OperationPlan | undefined }
  readonly #context: ClientContext

  constructor(options: OperatedOptions) {
    const plan = planOf(options.seed)
    const { log, context } = kafkaClusterOf({ ...options, ...(plan && { plan }) }, finalized)
    this.world = context.world
    this.log = log
    this.configuration = { ...context.configuration, plan }
    this.#context = context
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const { world, cluster, probe } = this.#context
    const { plan } = this.configuration
    const random = world.random.stream('memory faults')
    const run = new WorkloadRun(cluster, random, () => cluster.describe())
    const workload = new MemoryWorkload(this.#context)
    const operator = plan && new Operator(cluster, plan, { topics: [TOPIC], onDeletion: () => {}, onRestore: () => {} })
    const disturb = (): void => {
      const brokers = cluster.servers()
      if (brokers.length > 0 && random.chance(0.5)) random.pick(brokers)[random.pick(['crash', 'stop'] as const)]()
    }
    // Homes then reach the end of their reservations, and pass those that a backup has.
    if (random.chance(0.7)) probe.force('kafka.memory.short-reservation')
    await run.start()
    await operator?.prepare()
    await run.finish('the topic is created', workload.createTopic())
    await run.underFaults(workload, DURATION_MS, disturb, operator)
    await run.until('all nodes serve', () => cluster.isServing)
    await world.runFor(SETTLE_MS)
    await run.until('the MQTT client is subscribed', () => workload.isSubscribed)
    const values = await run.finish('new records are read', workload.verifyCalm())
    await run.until('the MQTT client has the new records', () => values.every((value) => workload.delivered.has(value)))
    return new Map([...probe.counts()].filter(([name]) => /^(kafka\.memory|operation)\./.test(name)))
  }
}
