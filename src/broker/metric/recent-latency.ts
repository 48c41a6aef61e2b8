// SPDX-License-Identifier: Apache-2.0
// A latency histogram over a sliding one-minute window, unlike the cumulative Prometheus histograms. Counts from several nodes can be
// summed.
import type { Clock } from '#base/port/clock'

/** Counts by bucket: bucket `at` ends at LEAST_MS * 2 ** (at / PER_DOUBLING) ms. */
export type LatencyCounts = readonly number[]

export interface Percentiles {
  readonly p50Ms: number
  readonly p95Ms: number
  readonly p99Ms: number
}

const LEAST_MS = 0.1
const PER_DOUBLING = 4
/** The last bucket begins at 100 s. */
const BUCKETS = 81
const SLICES = 6
const SLICE_MS = 10_000

export class RecentLatency {
  readonly #clock: Clock
  /** Sparse: a slice is allocated by its first sample. */
  readonly #slices: { number: number; readonly counts: Float64Array }[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  observe(delayMs: number, count = 1): void {
    const number = this.#now()
    this.#slices[number % SLICES] ??= { number, counts: new Float64Array(BUCKETS) }
    const slice = this.#slices[number % SLICES] as { number: number; readonly counts: Float64Array }
    if (slice.number !== number) {
      slice.number = number
      slice.counts.fill(0)
    }
    const at = delayMs <= LEAST_MS ? 0 : Math.min(BUCKETS - 1, Math.ceil(Math.log2(delayMs / LEAST_MS) * PER_DOUBLING))
    slice.counts[at] = (slice.counts[at] as number) + count
  }

  counts(): LatencyCounts {
    const now = this.#now()
    return sumOf(this.#slices.filter(({ number }) => number > now - SLICES).map(({ counts }) => [...counts]))
  }

  #now(): number {
    return Math.floor(this.#clock.monotonic() / SLICE_MS)
  }
}

export const sumOf = (all: readonly LatencyCounts[]): LatencyCounts =>
  Array.from({ length: BUCKETS }, (_, at) => all.reduce((sum, counts) => sum + (counts[at] ?? 0), 0))

export const samplesIn = (counts: LatencyCounts): number => counts.reduce((sum, count) => sum + count, 0)

/** Overestimates by at most 20%. Undefined without samples. */
export function percentilesOf(counts: LatencyCounts): Percentiles | undefined {
  const samples = samplesIn(counts)
  if (samples === 0) return undefined
  const below = (share: number): number => {
    let at = 0
    for (let found = counts[0] ?? 0; found < samples * share; found += counts[at] ?? 0) at++
    return Number((LEAST_MS * 2 ** (at / PER_DOUBLING)).toPrecision(2))
  }
  return { p50Ms: below(0.5), p95Ms: below(0.95), p99Ms: below(0.99) }
}
