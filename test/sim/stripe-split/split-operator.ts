// SPDX-License-Identifier: Apache-2.0
// An operator who raises the number of stripes during any run of whole nodes, and faults aimed at the steps of those splits.

import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { SimRandom } from '../world/random.ts'
import { requestSplit, stripeCounts } from './split-requests.ts'
import { StepFaults } from './step-faults.ts'

const STEP = /^stripe-split\.(created|sealed|inherited|activated|routed|batch-moved)$/
const POLL_MS = 100
/** A request whose node has died is never answered. */
const REQUEST_MS = 3_000

export class SplitOperator {
  readonly #cluster: BrokerCluster
  readonly #random: SimRandom
  /** The number of splits that have yet to be requested. */
  #left: number
  #target = 0
  #nextRequestMs: number | undefined

  /** Requests begin once the cluster serves, and are spread over about `spreadMs`. */
  constructor(cluster: BrokerCluster, random: SimRandom, spreadMs: number) {
    this.#cluster = cluster
    this.#random = random
    this.#left = random.pick([1, 2, 3, 4])
    new StepFaults(cluster, random, random.pick([0, 0.05, 0.2]), STEP)
    const pauseMsMax = spreadMs / this.#left
    const poll = (): void => {
      this.#poll(pauseMsMax)
      cluster.world.schedule('check', undefined, POLL_MS, poll)
    }
    poll()
  }

  /** Whether every node routes to the last requested number of stripes. */
  get isDone(): boolean {
    return stripeCounts(this.#cluster).every((count) => count >= this.#target)
  }

  /** Makes no new requests. */
  stop(): void {
    this.#left = 0
  }

  #poll(pauseMsMax: number): void {
    const { world, isServing } = this.#cluster
    if (isServing) this.#nextRequestMs ??= world.nowMs + pauseMsMax * this.#random.fraction()
    const counts = stripeCounts(this.#cluster)
    if (this.#nextRequestMs === undefined || world.nowMs < this.#nextRequestMs || counts.length === 0) return
    const count = Math.max(...counts)
    if (count >= this.#target) {
      if (this.#left === 0) return
      this.#left--
      this.#target = count + this.#random.pick([1, 1, 2])
    }
    this.#nextRequestMs = world.nowMs + Math.min(REQUEST_MS, pauseMsMax) + pauseMsMax * this.#random.fraction()
    const serving = this.#cluster.nodes().filter((node) => node.serving)
    requestSplit(this.#cluster, this.#random.pick([...serving, ...this.#cluster.servers()]), this.#target)
  }
}
