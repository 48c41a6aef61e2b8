// SPDX-License-Identifier: Apache-2.0
// A fixed-size time series that keeps the highest values of each step. Steps are aligned to the Unix epoch, so nodes agree on them.

export interface Resolution {
  readonly stepMs: number
  readonly length: number
}

/** `index` is the start time divided by the step. */
export type Peaks = readonly [index: number, values: readonly number[]]

/** Below every measured value. */
export const UNKNOWN = -1

export class PeakRing {
  readonly #resolution: Resolution
  readonly #width: number
  readonly #values: Float32Array
  #newest = 0

  /** `width` is the number of values per step. */
  constructor(resolution: Resolution, width: number) {
    this.#resolution = resolution
    this.#width = width
    this.#values = new Float32Array(resolution.length * width).fill(UNKNOWN)
  }

  /** Records `values` at `toMs`, and in the whole steps between `fromMs` and then. */
  add(fromMs: number, toMs: number, values: readonly number[]): void {
    const { stepMs } = this.#resolution
    const last = Math.floor(toMs / stepMs)
    this.#moveTo(last)
    for (let index = Math.min(last, Math.floor(fromMs / stepMs) + 1); index <= last; index++)
      for (let column = 0, at = this.#startOf(index); column < this.#width; column++, at++)
        this.#values[at] = Math.max(this.#values[at] ?? UNKNOWN, values[column] ?? UNKNOWN)
  }

  /** The measured steps of the span that ends at `nowMs`, oldest first. */
  *read(nowMs: number): Iterable<Peaks> {
    const { stepMs, length } = this.#resolution
    const now = Math.floor(nowMs / stepMs)
    for (let index = Math.max(now, this.#newest, length - 1) - length + 1; index <= Math.min(now, this.#newest); index++) {
      const at = this.#startOf(index)
      if (this.#values[at] !== UNKNOWN) yield [index, [...this.#values.subarray(at, at + this.#width)]]
    }
  }

  /** Clears the slots on the way, also when the clock was set back. */
  #moveTo(index: number): void {
    const count = Math.min(Math.abs(index - this.#newest), this.#resolution.length)
    for (let step = 1; step <= count; step++) {
      const at = this.#startOf(Math.min(index, this.#newest) + step)
      this.#values.fill(UNKNOWN, at, at + this.#width)
    }
    this.#newest = index
  }

  #startOf(index: number): number {
    return (index % this.#resolution.length) * this.#width
  }
}
