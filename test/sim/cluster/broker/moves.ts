// SPDX-License-Identifier: Apache-2.0
// Moves log replicas in a cluster with spare nodes, by draining and undraining nodes.
import { isPlatformError } from '#base/error'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'

const ORDER_MS_MEAN = 4_000

export interface MovingCluster {
  readonly ids: readonly number[]
  readonly isDisturbed: () => boolean
  readonly drain: (node: number, isDrained: boolean) => Promise<void>
}

export class Moves {
  readonly #world: World
  readonly #random: SimRandom
  readonly #cluster: MovingCluster
  #drained: number | undefined

  constructor(world: World, random: SimRandom, cluster: MovingCluster) {
    this.#world = world
    this.#random = random
    this.#cluster = cluster
    this.#order()
  }

  #order(): void {
    this.#world.schedule('fault', undefined, this.#random.delayMs(ORDER_MS_MEAN), () => {
      void this.#move().then(() => this.#order())
    })
  }

  async #move(): Promise<void> {
    const node = this.#drained ?? (this.#cluster.isDisturbed() ? this.#random.pick(this.#cluster.ids) : undefined)
    if (node === undefined) return
    const isDrained = this.#drained === undefined
    try {
      await this.#cluster.drain(node, isDrained)
      this.#drained = isDrained ? node : undefined
    } catch (error) {
      if (!isPlatformError(error)) throw error
    }
  }
}
