// SPDX-License-Identifier: Apache-2.0
// Draws the tenant and the operations of a run, and performs them beside its workload.

import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import { asStandalone, type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import { calmRpc } from '../cluster/meta/meta-configuration.ts'
import { calm } from '../cluster/network/conditions.ts'
import type { SeedOptions } from '../seed-runner.ts'
import { SimRandom } from '../world/random.ts'
import { AdminClient } from './admin-client.ts'
import type { OperatedWorkload, OperationContext, PointSource, RestorePoint, RestoreTiming } from './operation.ts'
import { OPERATIONS, type OperationName } from './operations.ts'

const WAIT_MS_MAX = 180_000
const POLL_MS = 50
/** The longest delay of a call between nodes. */
const CALM_MS = 5_000
/** The time in which all nodes of a healthy cluster learn of a tenant and start it. */
const TENANT_START_MS = 1_000

export interface OperationPlan {
  readonly tenant: string | undefined
  readonly operations: readonly OperationName[]
  /** Asks for the smallest cluster that gives this kind of backup, and for no random faults. */
  readonly backup?: RestorePoint['kind']
  readonly points?: PointSource
  readonly restore?: Partial<RestoreTiming>
  readonly movesSingleTopics?: true
  /** The links' rule is paused throughout, and then edited. Otherwise the seed decides. */
  readonly editsRule?: true
  /** Has the last word on the cluster. */
  adapt?(drawn: BrokerConfiguration): BrokerConfiguration
}

export interface OperatedOptions extends SeedOptions {
  readonly plan?: OperationPlan
}

/** A restore has the most variants, so it is in every second run. Storage changes join the other operations in two runs of three. */
export function drawPlan(seed: number): OperationPlan {
  const random = new SimRandom(seed).stream('operation plan')
  const names = (Object.keys(OPERATIONS) as OperationName[]).filter((name) => name !== 'changeStorage')
  const operations = [
    ...new Set([random.chance(0.3) ? 'restore' : random.pick(names), ...(random.chance(0.6) ? [random.pick(names)] : [])]),
  ]
  const hasTenant = random.chance(0.3) || operations.some((name) => OPERATIONS[name].needsTenant)
  return { tenant: hasTenant ? 'acme' : undefined, operations: random.chance(2 / 3) ? [...operations, 'changeStorage'] : operations }
}

/** Replicas move only when an operation says so. Every log has three, so five nodes do not outlast every minority. */
export function withPlan(drawn: BrokerConfiguration, plan: OperationPlan | undefined): BrokerConfiguration {
  if (plan === undefined) return drawn
  const { frozen: _, ...faults } = drawn.faults
  const settings = withSettings(drawn.settings, [
    'engine.default_replicas=3',
    'amqp.plain_without_tls=true',
    'kafka.plain_without_tls=true',
  ])
  const base = plan.backup === undefined ? { ...drawn, faults, settings, moves: false } : calmCluster({ ...drawn, settings }, plan.backup)
  const adapted = plan.operations.reduce<BrokerConfiguration>(
    (configuration, name) => OPERATIONS[name].adapt?.(configuration) ?? configuration,
    plan.points?.adapt(base) ?? base,
  )
  return plan.adapt?.(adapted) ?? adapted
}

/** Two stripes can differ in age. The clients' latency keeps some messages in flight at any moment. */
const calmCluster = (drawn: BrokerConfiguration, backup: RestorePoint['kind']): BrokerConfiguration => ({
  ...asStandalone(drawn),
  voters: { image: 1, survivor: 3, collected: 4 }[backup],
  faults: {},
  machine: { kv: { delayMs: 0.1, syncDelayMs: 2 }, disk: { delayMs: 0.1, syncDelayMs: 2 } },
  peers: { ...calm(drawn.peers), delayMsMean: 1 },
  rpc: calmRpc(drawn.rpc),
  network: {
    ...drawn.network,
    delayMs: Math.max(drawn.network.delayMs, 50),
    stallRatio: 0,
    splitRatio: 0,
    // With that latency, a large fetch would not pass a small window before the Kafka client times out.
    ...(drawn.kafkaPortOffset !== undefined && { windowBytes: 65_536 }),
  },
  settings: withSettings(drawn.settings, ['engine.stripes=2', 'engine.default_model=shared']),
})

export class Operator {
  readonly admin: AdminClient
  readonly #plan: OperationPlan
  readonly #context: OperationContext
  readonly #running = new Set<OperationName>()

  constructor(cluster: BrokerCluster, plan: OperationPlan, workload: OperatedWorkload) {
    const random = cluster.world.random.stream('operations')
    const admin = new AdminClient(cluster, random.stream('admin'), plan.tenant)
    const untilCalm = async (): Promise<void> => {
      await admin.until(() => !cluster.isInFaultPhase && cluster.isServing)
      await admin.sleep(CALM_MS)
    }
    this.admin = admin
    this.#plan = plan
    const { backup, points, restore: restoreTiming, movesSingleTopics = false } = plan
    this.#context = { cluster, admin, random, workload, untilCalm, backup, points, restoreTiming, movesSingleTopics, restores: [] }
  }

  get wantsFaults(): boolean {
    return this.#plan.backup === undefined
  }

  /** Called when the cluster serves, before any client connects. */
  async prepare(): Promise<void> {
    await this.#complete(this.admin.createTenant().then(() => this.admin.sleep(TENANT_START_MS)))
  }

  /** Called when the faults begin. */
  start(): void {
    const { cluster, random } = this.#context
    this.#plan.points?.start(this.#context)
    for (const name of this.#plan.operations) {
      this.#running.add(name)
      cluster.probe.reached(`operation.${name}`)
      OPERATIONS[name].run({ ...this.#context, random: random.stream(name) }).then(
        () => this.#running.delete(name),
        (error: unknown) => cluster.world.fail(error),
      )
    }
  }

  /** Called when the faults have ended, while the clients still run. */
  async finish(): Promise<void> {
    await this.#complete(this.admin.until(() => this.#running.size === 0))
    await this.#complete(Promise.all(this.#plan.operations.map(async (name) => await OPERATIONS[name].finish?.(this.#context))))
    if (this.#plan.points !== undefined) await this.#complete(this.#plan.points.finish(this.#context))
  }

  async #complete(work: Promise<unknown>): Promise<void> {
    const { cluster } = this.#context
    let isDone = false
    work.then(
      () => {
        isDone = true
      },
      (error: unknown) => cluster.world.fail(error),
    )
    const poll = (): boolean => {
      cluster.noteDisturbance()
      return isDone
    }
    if (!(await cluster.world.reaches(WAIT_MS_MAX, POLL_MS, poll)))
      throw new LivenessBroken(`unfinished: ${[...this.#running]}; last error: ${this.admin.lastError}\n  ${cluster.describe()}`)
  }
}
