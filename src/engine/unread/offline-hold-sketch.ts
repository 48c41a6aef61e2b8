// SPDX-License-Identifier: Apache-2.0
// The retention holds of any number of offline subscriptions in 40 MiB. A Bloom filter has their topic filters, and a table of maxima has
// how far each is behind in each log. Collisions only overstate what is held, so no unread record is ever taken for read (D-1023).
import { seededHash } from '#base/binary/seeded-hash'
import { FilterShapes } from '#base/collection/filter-shapes'
import { hasWildcard } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'

const FILTER_BITS = 2 ** 26
const LAG_CELLS = 2 ** 23
/** Stands for this lag or more. */
const LAG_MAX = 0xffff_ffff
/** Lags are kept for this many logs, stripes first. In other logs, a filter holds all its records. */
const LOGS_MAX = 64
/** Each shape costs a lookup per topic. Filters of further shapes are not taken. */
const SHAPES_MAX = 1_024

export class OfflineHoldSketch {
  readonly #filters = new Uint8Array(FILTER_BITS / 8)
  readonly #lags = new Uint32Array(LAG_CELLS)
  readonly #shapes = new FilterShapes()
  readonly #ends: ReadonlyMap<LogId, Position>
  readonly #hashes = new Uint32Array(4)

  constructor(ends: ReadonlyMap<LogId, Position>) {
    const used = [...ends].filter(([, end]) => end > 0).sort(([a], [b]) => a - b)
    this.#ends = new Map(used.slice(0, LOGS_MAX))
  }

  /** See `RetentionHoldSink.offline`. Returns false if the caller has to keep the hold. */
  add(filter: string, reached: ReadonlyMap<LogId, Position>): boolean {
    if (this.#shapes.size === SHAPES_MAX && hasWildcard(filter) && !this.#shapes.hasShapeOf(filter)) return false
    this.#shapes.add(filter)
    for (const hash of this.#hashesOf(filter)) {
      this.#filters[byteOf(hash)] = (this.#filters[byteOf(hash)] as number) | bitOf(hash)
      for (const [log, end] of this.#ends) {
        const lag = Math.min(end - (reached.get(log) ?? 0), LAG_MAX)
        if (lag > this.#lagAt(hash, log)) this.#lags[cellOf(hash, log)] = lag
      }
    }
    return true
  }

  /** At most the first position of the topic that is still needed; Infinity only if no filter matches. */
  heldFrom(log: LogId, topic: string): Position {
    return Math.min(...this.#shapes.candidates(topic).map((filter) => this.#heldBy(filter, log)))
  }

  #heldBy(filter: string, log: LogId): Position {
    const hashes = this.#hashesOf(filter)
    if (hashes.some((hash) => ((this.#filters[byteOf(hash)] as number) & bitOf(hash)) === 0)) return Number.POSITIVE_INFINITY
    const lag = hashes.reduce((least, hash) => Math.min(least, this.#lagAt(hash, log)), LAG_MAX)
    return lag === LAG_MAX ? 0 : Math.max(0, (this.#ends.get(log) ?? 0) - lag)
  }

  #lagAt(hash: number, log: LogId): number {
    return this.#lags[cellOf(hash, log)] as number
  }

  /** Valid until the next call. */
  #hashesOf(filter: string): Uint32Array {
    const bytes = Buffer.from(filter)
    seededHash(bytes, 0, bytes.length, 0, this.#hashes)
    return this.#hashes
  }
}

const byteOf = (hash: number): number => (hash % FILTER_BITS) >>> 3
const bitOf = (hash: number): number => 1 << (hash & 7)
const cellOf = (hash: number, log: LogId): number => (hash + log) % LAG_CELLS
