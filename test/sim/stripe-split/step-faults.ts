// SPDX-License-Identifier: Apache-2.0
// Faults aimed at the steps of splits and handovers.
import type { BrokerCluster, BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { SimRandom } from '../world/random.ts'
import { driverOf } from './split-requests.ts'

export const HANDOVER_STEP = /^handover\.(begun|batch-held|drained|sealed|completed)$/
const PARTITION_MS_MEAN = 2_000
/** Leaves the cluster time to make progress between two faults at steps. */
const FAULTS_APART_MS = 2_000

export class StepFaults {
  readonly #cluster: BrokerCluster
  readonly #random: SimRandom
  readonly #faultRatio: number
  #nextFaultMs = 0

  /** `steps` matches the names of probes. */
  constructor(cluster: BrokerCluster, random: SimRandom, faultRatio: number, steps: RegExp) {
    this.#cluster = cluster
    this.#random = random
    this.#faultRatio = faultRatio
    cluster.probe.watch((name) => {
      if (steps.test(name)) this.#onStep(name)
    })
  }

  /** Hits the node that has reached the step, or another one, which may lead one of the logs. */
  #onStep(step: string): void {
    const cluster = this.#cluster
    const { world, probe, configuration } = cluster
    const random = this.#random
    const reaching = (world.eventIncarnation && cluster.nodeOf(world.eventIncarnation)) ?? driverOf(cluster)
    if (reaching === undefined || !cluster.isInFaultPhase || world.nowMs < this.#nextFaultMs || !random.chance(this.#faultRatio)) return
    this.#nextFaultMs = world.nowMs + FAULTS_APART_MS
    const node = random.chance(0.6) ? reaching : random.pick(cluster.running().concat(reaching))
    const fault = random.pick(configuration.voters > 1 ? (['crash', 'kill', 'pause', 'partition'] as const) : (['crash', 'kill'] as const))
    probe.reached(`fault.${fault}-at.${step}`)
    world.schedule('check', undefined, random.pick([0, 0, 2]), () => {
      if (fault === 'partition') this.#partition(node)
      else if (fault === 'pause') node.pause(random.delayMs(PARTITION_MS_MEAN))
      else node[fault]()
    })
  }

  #partition({ id }: BrokerNode): void {
    const { peers, world } = this.#cluster
    const others = [...this.#cluster.nodes(), ...this.#cluster.servers()].filter((other) => other.id !== id)
    const links = others.flatMap((other) => [[id, other.id] as const, [other.id, id] as const])
    for (const [from, to] of links) peers.cut(from, to)
    world.schedule('check', undefined, this.#random.delayMs(PARTITION_MS_MEAN), () => {
      for (const [from, to] of links) peers.restore(from, to)
    })
  }
}
