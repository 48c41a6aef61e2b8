// SPDX-License-Identifier: Apache-2.0
// Starts the processes of a cluster, and starts them again some time after they have ended.
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import type { ClusterNode, Program } from './cluster-node.ts'

const RESTART_MS_MEAN = 1_500
const FIRST_START_MS_MAX = 500
const WATCH_MS = 200

type SupervisedNode = ClusterNode<Program>

export class Supervisor {
  readonly #world: World
  readonly #random: SimRandom
  readonly #nodes: () => readonly SupervisedNode[]
  readonly #mayRun: (node: SupervisedNode) => boolean
  readonly #restarting = new Set<SupervisedNode>()

  constructor(world: World, random: SimRandom, nodes: () => readonly SupervisedNode[], mayRun: (node: SupervisedNode) => boolean) {
    this.#world = world
    this.#random = random
    this.#nodes = nodes
    this.#mayRun = mayRun
    this.#watch()
  }

  #watch(): void {
    for (const node of this.#nodes()) {
      if (node.alive || !this.#mayRun(node) || this.#restarting.has(node)) continue
      this.#restarting.add(node)
      const delayMs = node.incarnation.number === 0 ? this.#random.fraction() * FIRST_START_MS_MAX : this.#random.delayMs(RESTART_MS_MEAN)
      this.#world.schedule('fault', undefined, delayMs, () => {
        this.#restarting.delete(node)
        if (!node.alive && this.#mayRun(node)) node.start()
      })
    }
    this.#world.schedule('fault', undefined, WATCH_MS, () => this.#watch())
  }
}
