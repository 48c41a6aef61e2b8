// SPDX-License-Identifier: Apache-2.0
// One direction of a TCP-like connection between processes: ordered, arbitrarily delayed, and retransmitted until the link works.

import type { Incarnation } from '../../world/incarnation.ts'
import type { World } from '../../world/world.ts'
import type { Bandwidth } from '../network/bandwidth.ts'

/** The underlying network. */
export interface PipeDependencies {
  readonly world: World
  readonly bandwidth?: Bandwidth | undefined
  delayMs(from: Incarnation, to: Incarnation): number
  passes(from: Incarnation, to: Incarnation): boolean
}

const RETRANSMISSION_MS = 200

export class BytePipe {
  readonly #dependencies: PipeDependencies
  readonly #from: Incarnation
  readonly #to: Incarnation
  #underWay: (() => void)[] = []
  #lastUs = 0

  constructor(dependencies: PipeDependencies, from: Incarnation, to: Incarnation) {
    this.#dependencies = dependencies
    this.#from = from
    this.#to = to
  }

  get isLimited(): boolean {
    return this.#dependencies.bandwidth?.isLimited(this.#to.node) === true
  }

  /** How long limited bandwidth may now delay a round trip. */
  get backlogMs(): number {
    const { bandwidth } = this.#dependencies
    return bandwidth === undefined ? 0 : bandwidth.backlogMs(this.#to.node) + bandwidth.backlogMs(this.#from.node)
  }

  /** `arrive` runs in the process at the other end. */
  send(arrive: () => void, bytes = 0): void {
    const { world, bandwidth } = this.#dependencies
    const delayMs = this.#dependencies.delayMs(this.#from, this.#to) + (bandwidth?.transmit(this.#to.node, bytes) ?? 0)
    this.#lastUs = Math.max(world.nowUs + Math.ceil(delayMs * 1000), this.#lastUs + 1)
    this.#underWay.push(arrive)
    this.#carry((this.#lastUs - world.nowUs) / 1000)
  }

  /** Discards everything in flight. */
  cut(): void {
    this.#underWay = []
  }

  /** Each event delivers the oldest item in flight, so the order of events does not matter. */
  #carry(delayMs: number): void {
    this.#dependencies.world.schedule('network', this.#to, delayMs, () => {
      if (this.#dependencies.passes(this.#from, this.#to)) this.#underWay.shift()?.()
      else if (this.#underWay.length > 0) this.#carry(RETRANSMISSION_MS)
    })
  }
}
