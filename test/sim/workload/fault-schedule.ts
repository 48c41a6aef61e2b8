// SPDX-License-Identifier: Apache-2.0
// Injects single-node faults: kills, power losses, stops, pauses and failed disks, each at its own rate, until it is healed.
import type { FaultPeriods } from '../configuration.ts'
import type { SimNode } from '../node.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'

/** Mean time for which a node stays down. */
const DOWN_MS = 1_500
/** The interval of the check for a process that has exited. */
const WATCH_MS = 500
const PAUSE_MS_MAX = 8_000
const FULL_MS_MAX = 3_000
/** The maximum free space on a disk that is about to fill up. */
const FREE_BYTES_MAX = 20_000

export class FaultSchedule {
  readonly #world: World
  readonly #random: SimRandom
  readonly #node: SimNode
  #healed = false
  #faults = 0

  constructor(world: World, random: SimRandom, node: SimNode, periods: FaultPeriods) {
    this.#world = world
    this.#random = random
    this.#node = node
    this.#repeat(periods.killMs, () => node.kill())
    this.#repeat(periods.crashMs, () => node.crash())
    this.#repeat(periods.stopMs, () => this.#stop())
    this.#repeat(periods.pauseMs, () => {
      if (node.serving) node.pause(random.fraction() * PAUSE_MS_MAX)
    })
    this.#repeat(periods.syncFailureMs, () => node.failNextSync())
    this.#repeat(periods.fullDiskMs, () => this.#fillDisk())
    this.#watch()
  }

  get faults(): number {
    return this.#faults
  }

  /** Nothing fails from now on, and the node is brought up if it is down. */
  heal(): void {
    this.#healed = true
    this.#node.heal()
  }

  /** Each fault kind has its own random stream. */
  #repeat(periodMs: number | undefined, injectFault: () => void): void {
    if (periodMs === undefined) return
    const random = this.#random.stream('period')
    const next = (): void => {
      this.#world.schedule('fault', undefined, random.delayMs(periodMs), () => {
        if (this.#healed) return
        if (this.#node.alive) {
          this.#faults++
          injectFault()
        }
        next()
      })
    }
    next()
  }

  #stop(): void {
    if (this.#node.serving) this.#node.stop(() => {})
  }

  #fillDisk(): void {
    this.#node.limitDisk(this.#random.range(0, FREE_BYTES_MAX))
    this.#world.schedule('fault', undefined, this.#random.fraction() * FULL_MS_MAX, () => {
      if (!this.#healed) this.#node.limitDisk(undefined)
    })
  }

  /** Restarts a stopped node after a delay. */
  #watch(): void {
    this.#world.schedule('fault', undefined, this.#random.delayMs(this.#node.alive ? WATCH_MS : DOWN_MS), () => {
      if (!this.#node.alive) this.#node.start()
      this.#watch()
    })
  }
}
