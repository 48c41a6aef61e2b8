// SPDX-License-Identifier: Apache-2.0
// How far an aged installation's counters are from the limit that its run crosses.
import type { SimRandom } from '../world/random.ts'

const AGED_RATIO = 0.25

/** The most that each kind of counter begins below the limit: less than a short run adds. */
const DISTANCES_MAX = { index: 30, position: 6, topicId: 2, epoch: 8, revision: 8, process: 2 } as const

export class Age {
  readonly bits: 31 | 32
  readonly limit: number
  readonly #random: SimRandom
  readonly #starts = new Map<string, number>()

  /** Undefined for a young installation. Draws from a stream of its own. */
  static draw(root: SimRandom): Age | undefined {
    const random = root.stream('counters')
    return random.chance(AGED_RATIO) ? new Age(random) : undefined
  }

  private constructor(random: SimRandom) {
    this.bits = random.pick([31, 32] as const)
    this.limit = 2 ** this.bits
    this.#random = random
  }

  /** Where a counter of a Raft group or a node begins. All replicas get the same answer. */
  startOf(counter: keyof typeof DISTANCES_MAX, owner: number): number {
    const key = `${counter} ${owner}`
    const start = this.#starts.get(key) ?? this.limit - this.#random.range(1, DISTANCES_MAX[counter])
    this.#starts.set(key, start)
    return start
  }

  /** Whether a value of a 32-bit counter that began below the limit has reached it, or has wrapped. */
  isCrossedBy(value: number): boolean {
    return this.bits === 31 ? value >= this.limit : value >= 0 && value < this.limit / 2
  }

  probeOf(counter: string): string {
    return `aged.${counter}-crossed-2^${this.bits}`
  }

  toJSON(): string {
    return `2^${this.bits}`
  }
}
