// SPDX-License-Identifier: Apache-2.0
// A fixed-size latency histogram with logarithmic buckets. Percentiles are overestimated by at most 2 %.

export interface LatencySummary {
  readonly p50Ms: number
  readonly p95Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

const LEAST_MS = 0.01
const PER_DOUBLING = 36
/** Covers latencies up to half an hour. */
const BUCKETS = 1000

export class LatencyHistogram {
  readonly #counts = new Float64Array(BUCKETS)
  #maxMs = 0
  #count = 0

  get count(): number {
    return this.#count
  }

  add(delayMs: number): void {
    const at = delayMs <= LEAST_MS ? 0 : Math.min(BUCKETS - 1, Math.ceil(Math.log2(delayMs / LEAST_MS) * PER_DOUBLING))
    this.#counts[at] = (this.#counts[at] as number) + 1
    this.#count++
    if (delayMs > this.#maxMs) this.#maxMs = delayMs
  }

  /** Undefined without samples. */
  summary(): LatencySummary | undefined {
    if (this.#count === 0) return undefined
    return { p50Ms: this.#percentile(0.5), p95Ms: this.#percentile(0.95), p99Ms: this.#percentile(0.99), maxMs: rounded(this.#maxMs) }
  }

  #percentile(share: number): number {
    let at = 0
    for (let found = this.#counts[0] ?? 0; found < this.#count * share; found += this.#counts[at] ?? 0) at++
    return rounded(Math.min(this.#maxMs, LEAST_MS * 2 ** (at / PER_DOUBLING)))
  }
}

const rounded = (ms: number): number => Number(ms.toPrecision(3))
