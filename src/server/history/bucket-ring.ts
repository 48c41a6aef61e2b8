// SPDX-License-Identifier: Apache-2.0
// A fixed-size time series. Buckets are aligned to the Unix epoch, so those of different nodes can be added.
import { addSplits, mapSplit, type TrafficSplit } from '#contract/http/traffic'

export interface Bucket {
  /** The start time divided by the step. */
  readonly index: number
  /** How much of the step was sampled. */
  readonly coveredMs: number
  /** Each value integrated over the sampled time. */
  readonly sums: readonly number[]
  /** Integrated like `sums`. A saved bucket may lack it. */
  readonly protocols?: TrafficSplit
}

/** The mean values over one step. */
interface Step {
  readonly index: number
  readonly means: readonly number[]
  readonly protocols: TrafficSplit
}

export interface Resolution {
  readonly stepMs: number
  readonly length: number
}

export class BucketRing {
  readonly #stepMs: number
  readonly #slots: (Bucket | undefined)[]

  constructor({ stepMs, length }: Resolution) {
    this.#stepMs = stepMs
    // The spare slot holds a bucket that has just begun and is not reported yet.
    this.#slots = new Array<Bucket | undefined>(length + 1).fill(undefined)
  }

  /** Records that `values` and `split` held throughout [fromMs, toMs). */
  add(fromMs: number, toMs: number, values: readonly number[], split: TrafficSplit = {}): void {
    const stepMs = this.#stepMs
    const end = Math.ceil(toMs / stepMs)
    for (let index = Math.max(0, Math.floor(fromMs / stepMs), end - this.#slots.length); index < end; index++) {
      const overlapMs = Math.min(toMs, (index + 1) * stepMs) - Math.max(fromMs, index * stepMs)
      const slot = this.#slots[index % this.#slots.length]
      const before = slot?.index === index ? slot : undefined
      const sums = values.map((value, at) => (before?.sums[at] ?? 0) + Math.round(value * overlapMs))
      const added = mapSplit(split, (value) => Math.round(value * overlapMs))
      this.put({ index, coveredMs: (before?.coveredMs ?? 0) + overlapMs, sums, protocols: addSplits(before?.protocols ?? {}, added) })
    }
  }

  put(bucket: Bucket): void {
    this.#slots[bucket.index % this.#slots.length] = bucket
  }

  /** Unordered. After downtime, some may be older than the ring's span. */
  buckets(): readonly Bucket[] {
    return this.#slots.filter((bucket) => bucket !== undefined)
  }
}

/**
 * Adds the buckets of several nodes, and returns the mean values of the steps `first` to `last` that any node sampled. A node that ran
 * for part of a step counts for that part, so clients that move during a rolling restart are not counted twice.
 */
export function mergeBuckets(buckets: readonly Bucket[], first: number, last: number): readonly Step[] {
  const merged = new Map<number, Required<Bucket>>()
  for (const { index, coveredMs, sums, protocols = {} } of buckets) {
    if (index < first || index > last) continue
    const before = merged.get(index)
    merged.set(index, {
      index,
      coveredMs: Math.max(coveredMs, before?.coveredMs ?? 0),
      sums: sums.map((sum, at) => sum + (before?.sums[at] ?? 0)),
      protocols: addSplits(before?.protocols ?? {}, protocols),
    })
  }
  return [...merged.values()]
    .sort((a, b) => a.index - b.index)
    .map(({ index, coveredMs, sums, protocols }) => ({
      index,
      means: sums.map((sum) => sum / coveredMs),
      protocols: mapSplit(protocols, (sum) => sum / coveredMs),
    }))
}
