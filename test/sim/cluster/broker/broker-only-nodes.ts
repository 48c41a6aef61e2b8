// SPDX-License-Identifier: Apache-2.0
// Broker-only nodes. Each process joins as a new node. During the fault phase they are killed, stopped, paused and replaced.
import type { NodeId } from '#base/port/peer-transport'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { ClusterNode } from '../cluster-node.ts'
import type { BrokerProgram } from './broker-program.ts'

type BrokerNode = ClusterNode<BrokerProgram>

const WATCH_MS = 200
const FAULT_MS_MEAN = 5_000
const PAUSE_MS_MEAN = 3_000

export interface BrokerOnlyOptions {
  /** The number of brokers that run at a time. */
  readonly count: number
  /** Asks the cluster for an id. Rejects when it does not answer. */
  readonly admit: () => Promise<NodeId>
  readonly create: (id: NodeId) => BrokerNode
  readonly isDisturbed: () => boolean
}

export class BrokerOnlyNodes {
  readonly #world: World
  readonly #random: SimRandom
  readonly #options: BrokerOnlyOptions
  #nodes: readonly BrokerNode[] = []
  #entering = 0
  #count: number

  constructor(world: World, random: SimRandom, options: BrokerOnlyOptions) {
    this.#world = world
    this.#random = random
    this.#options = options
    this.#count = options.count
    if (options.count === 0) return
    this.#watch()
    this.#injectFault()
  }

  /** The brokers that have a live process. */
  get running(): readonly BrokerNode[] {
    return this.#nodes.filter(({ alive }) => alive)
  }

  get isServing(): boolean {
    return this.running.filter(({ serving }) => serving).length === this.#count
  }

  /** Ends all brokers for good. */
  crashAll(): void {
    this.#count = 0
    for (const node of this.#nodes) node.crash()
  }

  #watch(): void {
    this.#nodes = this.running
    while (this.#nodes.length + this.#entering < this.#count) void this.#enter()
    this.#world.schedule('fault', undefined, WATCH_MS, () => this.#watch())
  }

  async #enter(): Promise<void> {
    const { admit, create } = this.#options
    this.#entering++
    const id = await admit().catch(() => undefined)
    this.#entering--
    if (id === undefined || this.#count === 0) return
    const node = create(id)
    this.#nodes = [...this.#nodes, node]
    this.#world.schedule('fault', undefined, 0, () => node.start())
  }

  #injectFault(): void {
    this.#world.schedule('fault', undefined, this.#random.delayMs(FAULT_MS_MEAN), () => {
      const { running } = this
      if (this.#options.isDisturbed() && running.length > 0) {
        const node = this.#random.pick(running)
        const harms = [() => node.kill(), () => node.crash(), () => node.stop(), () => node.pause(this.#random.delayMs(PAUSE_MS_MEAN))]
        this.#random.pick(harms)()
      }
      this.#injectFault()
    })
  }
}
