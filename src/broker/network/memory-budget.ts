// SPDX-License-Identifier: Apache-2.0
// Divides the node's memory among the buffers of client connections. Protocols that push messages share the output budget, and
// protocols that buffer whole requests or responses create pools.
import type { Clock } from '#base/port/clock'
import { MemoryPool } from './memory-pool.ts'
import { OutputBudget } from './output-budget.ts'

/** The fraction of the node's memory that the output budget and each pool get by default. */
const SHARE = 1 / 8
const POOL_BYTES_MAX = 256 * 1024 * 1024

export class MemoryBudget {
  readonly output: OutputBudget
  readonly #clock: Clock
  readonly #nodeBytes: () => number
  readonly #pools: MemoryPool[] = []

  /** `nodeBytes` returns how much the process may use before the memory alarm applies backpressure. */
  constructor(clock: Clock, nodeBytes: () => number, outputBytesMax: number, output = new OutputBudget(0)) {
    this.output = output
    this.#clock = clock
    this.#nodeBytes = nodeBytes
    this.setOutputLimit(outputBytesMax)
  }

  /** Shares the output budget, but has pools of its own, so that one tenant's slow requests cannot stall another's. */
  forTenant(): MemoryBudget {
    return new MemoryBudget(this.#clock, this.#nodeBytes, this.output.bytesMax, this.output)
  }

  /** Infinity selects the default share. */
  setOutputLimit(bytes: number): void {
    this.output.bytesMax = Number.isFinite(bytes) ? bytes : this.#nodeBytes() * SHARE
  }

  createPool(bytesMin = 0): MemoryPool {
    const pool = new MemoryPool(this.#clock, Math.max(bytesMin, Math.min(POOL_BYTES_MAX, this.#nodeBytes() * SHARE)))
    this.#pools.push(pool)
    return pool
  }

  stop(): void {
    for (const pool of this.#pools) pool.stop()
  }
}
