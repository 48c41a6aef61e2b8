// SPDX-License-Identifier: Apache-2.0
// A counter's per-minute rate as exponential moving averages over 1, 5 and 15 minutes, like Mosquitto's load values.

export const LOAD_MINUTES = Object.freeze([1, 5, 15] as const)

const MINUTE_MS = 60_000

export class LoadAverage {
  readonly #read: () => number
  readonly #perMinute = [0, 0, 0]
  #last: number

  constructor(read: () => number) {
    this.#read = read
    this.#last = read()
  }

  /** Reads the counter. `elapsedMs` is the time since the previous sample. */
  sample(elapsedMs: number): void {
    if (elapsedMs <= 0) return
    const count = this.#read()
    const rate = ((count - this.#last) * MINUTE_MS) / elapsedMs
    this.#last = count
    for (const [at, minutes] of LOAD_MINUTES.entries()) {
      const kept = Math.exp(-elapsedMs / (minutes * MINUTE_MS))
      this.#perMinute[at] = rate + kept * ((this.#perMinute[at] as number) - rate)
    }
  }

  /** Smoothed over LOAD_MINUTES[at] minutes. */
  perMinute(at: number): number {
    return this.#perMinute[at] ?? 0
  }
}
