// SPDX-License-Identifier: Apache-2.0
// What the runs with AMQP and Kafka clients share: a small cluster in any role layout, its fault phase, and bounded waits.

import { isPlatformError } from '#base/error'
import type { Operator } from '../../operation/operator.ts'
import { UpgradeOperator } from '../../upgrade/upgrade-operator.ts'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import { ClusterFaults } from '../cluster-faults.ts'
import { LivenessBroken } from '../liveness.ts'
import { assembleLayout } from './assemble-layout.ts'
import type { BrokerCluster } from './broker-cluster.ts'
import {
  asStandalone,
  type BrokerConfiguration,
  DISK_FREE_MIN_BYTES,
  drawBrokerConfiguration,
  withQuorumPolicy,
} from './broker-configuration.ts'
import { withRoleLayout } from './role-layout.ts'

/** Fewer heartbeats per election timeout than an operator may set, because they are most of the cost of a run. */
export const HEARTBEAT_MS = 200
const FAULT_MS = 2_000
/** The slowest recovery is that of an orphaned queue: two sweeps by one leader, a minute apart, while leaders are rebalanced. */
const WAIT_MS_MAX = 300_000
const POLL_MS = 50
/** Around the time after which an unreachable broker loses its leases. */
const ISOLATION_MS = { min: 6_000, max: 14_000 }

interface Workload {
  /** Resolves when all clients have finished after `stop`. */
  run(): Promise<void>
  stop(): void
}

/** Faults in the cluster's surroundings, which begin with its fault phase. */
export interface ExtraFaults {
  start(): void
  stop(): void
  /** False while a fault outlasts `stop`. */
  readonly isOver: boolean
}

/** One node, or three or four engines. */
export function drawWorkloadCluster(random: SimRandom): BrokerConfiguration {
  const drawn = withQuorumPolicy(drawBrokerConfiguration(random), random.stream('quorum loss'))
  const host = { ...drawn.host, tickMs: 100, timing: { electionTicks: 10, heartbeatTicks: 1 } }
  return { ...drawNodes(drawn, random.stream('nodes')), host }
}

function drawNodes(drawn: BrokerConfiguration, random: SimRandom): BrokerConfiguration {
  if (random.chance(0.2)) return asStandalone(drawn)
  const uniform = { ...drawn, voters: drawn.moves ? 4 : 3 }
  return random.chance(0.5) ? withRoleLayout(uniform, random) : uniform
}

export class WorkloadRun {
  readonly #world: World
  readonly #cluster: BrokerCluster
  readonly #random: SimRandom
  readonly #describe: () => string
  readonly #extraFaults: ExtraFaults | undefined
  #upgrade: UpgradeOperator | undefined

  /** `describe` supplies the details of a liveness failure. */
  constructor(cluster: BrokerCluster, random: SimRandom, describe: () => string, extraFaults?: ExtraFaults) {
    this.#world = cluster.world
    this.#cluster = cluster
    this.#random = random
    this.#describe = describe
    this.#extraFaults = extraFaults
  }

  async start(): Promise<void> {
    if (this.#cluster.configuration.layout !== undefined) await assembleLayout(this.#cluster)
    await this.until('all nodes serve', () => this.#cluster.isServing)
    this.#upgrade = UpgradeOperator.of(this.#cluster)
    if (this.#upgrade !== undefined) await this.#upgrade.prepare()
  }

  /** Runs the clients under the drawn faults, calling `disturb` every few seconds. Then heals the cluster and lets the clients finish. */
  async underFaults(clients: Workload, durationMs: number, disturb: () => void, operator?: Operator): Promise<void> {
    const world = this.#world
    const cluster = this.#cluster
    const finished = clients.run().catch((error: unknown) => world.fail(error))
    cluster.disturb()
    cluster.beginFaultPhase()
    const faults = new ClusterFaults(cluster, world.random.stream('faults'), cluster.configuration.faults)
    this.#extraFaults?.start()
    operator?.start()
    this.#upgrade?.start(durationMs)
    for (const endMs = world.nowMs + durationMs; world.nowMs < endMs; ) {
      await world.runFor(2 * FAULT_MS * this.#random.fraction())
      cluster.thaw()
      if (operator?.wantsFaults !== false) disturb()
    }
    faults.stop()
    cluster.thaw()
    if (operator?.wantsFaults !== false && this.#random.chance(0.2)) await this.#isolateBroker()
    this.#extraFaults?.stop()
    cluster.heal()
    if (operator !== undefined) await operator.finish()
    if (this.#upgrade !== undefined) await this.#upgrade.finish()
    clients.stop()
    if (this.#extraFaults !== undefined) await this.until('all faults are over', () => this.#extraFaults?.isOver === true)
    await this.finish('all clients are answered', finished)
  }

  /** Moves or crashes a Raft group's leader, keeps an engine down until it needs a snapshot, or raises a disk alarm. */
  disturbGroup(group: number, hasAlarms = false): void {
    const cluster = this.#cluster
    const node = this.#random.pick(cluster.withRole('engine'))
    const fault = this.#random.pick(['move', 'move', 'crash', 'down', 'alarm'] as const)
    if (fault === 'crash') cluster.leaderOf(group)?.crash()
    else if (fault === 'down') cluster.freeze([node])
    else if (fault === 'alarm' && hasAlarms) node.limitDisk(DISK_FREE_MIN_BYTES / 2)
    else
      cluster.transfer(group, node).catch((error: unknown) => {
        if (!isPlatformError(error)) this.#world.fail(error)
      })
  }

  async finish<Result>(what: string, work: Promise<Result>): Promise<Result> {
    let isDone = false
    work.then(
      () => {
        isDone = true
      },
      (error: unknown) => this.#world.fail(error),
    )
    await this.until(what, () => isDone)
    return await work
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    if (!(await this.#world.reaches(WAIT_MS_MAX, POLL_MS, holds)))
      throw new LivenessBroken(`not within ${WAIT_MS_MAX} ms: ${what}\n  ${this.#describe()}`)
  }

  /** Cuts a broker off from the engines while its clients stay connected, and lets them continue afterwards. */
  async #isolateBroker(): Promise<void> {
    const cluster = this.#cluster
    if (cluster.servers().length < 2) return
    const broker = this.#random.pick(cluster.servers())
    for (const { id } of cluster.withRole('engine').filter((node) => node !== broker)) {
      cluster.peers.cut(id, broker.id)
      cluster.peers.cut(broker.id, id)
    }
    await this.#world.runFor(this.#random.range(ISOLATION_MS.min, ISOLATION_MS.max))
    cluster.peers.heal()
    await this.#world.runFor(FAULT_MS)
  }
}
