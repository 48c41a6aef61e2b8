// SPDX-License-Identifier: Apache-2.0
// A snapshot of retention holds: the first position of each topic that a subscriber still needs. Holds with the same filter are merged
// in a trie. Its size does not grow with the number of offline sessions: beyond a limit, their holds are approximated.

import { FilterTrie } from '#base/collection/filter-trie'
import type { LogId, Position } from '#contract/client/engine-client'
import type { DurableReader, RetentionHoldSink } from '#contract/client/retention-holds'
import type { RetentionHolds } from '../log/maintenance/log-purger.ts'
import { OfflineHoldSketch } from './offline-hold-sketch.ts'

const NOT_HELD = Number.POSITIVE_INFINITY
/** Bounds the cached results over all logs. */
const CACHED_MAX = 65_536
/** Further filters of offline sessions go into the sketch. */
export const EXACT_FILTERS_MAX = 20_000
const IN_FLIGHT_BLOCKS_MAX = 65_536

/** The blocks of positions in one log that contain in-flight records. A block is one position until there are too many. */
class InFlightBlocks {
  #blocks = new Set<number>()
  #blockSize = 1

  add(position: Position): void {
    this.#blocks.add(Math.floor(position / this.#blockSize))
    while (this.#blocks.size > IN_FLIGHT_BLOCKS_MAX) {
      this.#blocks = new Set(Array.from(this.#blocks, (block) => Math.floor(block / 2)))
      this.#blockSize *= 2
    }
  }

  overlaps(from: Position, to: Position): boolean {
    for (let block = Math.floor(from / this.#blockSize); block * this.#blockSize < to; block++) if (this.#blocks.has(block)) return true
    return false
  }
}

/** The lowest positions that the subscribers of one filter still need. */
class FilterHolds {
  /** Positions of connected readers. */
  behind: Map<LogId, Position> | undefined
  /** Positions of offline sessions. A log without an entry is held from its start. */
  away: Map<LogId, Position> | undefined
}

export class RetentionHoldTable implements RetentionHoldSink, RetentionHolds {
  readonly #filters = new FilterTrie<FilterHolds>()
  readonly #inFlight = new Map<LogId, InFlightBlocks>()
  #offlineFilters = 0
  #sketch: OfflineHoldSketch | undefined
  readonly #cache = new Map<LogId, Map<string, Position>>()
  #misses = 0
  /** Log ends at the time of the snapshot. Holds on later records are unknown. */
  readonly #ends: ReadonlyMap<LogId, Position>

  constructor(ends: ReadonlyMap<LogId, Position>) {
    this.#ends = ends
  }

  owe(_reader: DurableReader, filter: string, reached: ReadonlyMap<LogId, Position>): void {
    this.offline(filter, reached)
  }

  oweRecord(log: LogId, position: Position): void {
    this.inFlight(log, position)
  }

  owePartition(): void {}

  behind(filter: string, log: LogId, from: Position): void {
    const holds = this.#holdsOf(filter)
    holds.behind ??= new Map()
    holds.behind.set(log, Math.min(from, holds.behind.get(log) ?? NOT_HELD))
  }

  offline(filter: string, reached: ReadonlyMap<LogId, Position>): void {
    if (this.#offlineFilters === EXACT_FILTERS_MAX) {
      this.#sketch ??= new OfflineHoldSketch(this.#ends)
      this.#sketch.add(filter, reached)
      return
    }
    const holds = this.#holdsOf(filter)
    if (holds.away === undefined) {
      holds.away = new Map(reached)
      this.#offlineFilters++
      return
    }
    for (const [log, position] of holds.away) {
      const other = reached.get(log)
      if (other === undefined) holds.away.delete(log)
      else if (other < position) holds.away.set(log, other)
    }
  }

  inFlight(log: LogId, position: Position): void {
    const blocks = this.#inFlight.get(log) ?? new InFlightBlocks()
    this.#inFlight.set(log, blocks)
    blocks.add(position)
  }

  knownTo(log: LogId): Position {
    return this.#ends.get(log) ?? 0
  }

  heldFrom(log: LogId, topic: string): Position {
    let cache = this.#cache.get(log)
    if (cache === undefined) {
      cache = new Map()
      this.#cache.set(log, cache)
    }
    let from = cache.get(topic)
    if (from === undefined) {
      const sketched = this.#sketch?.heldFrom(log, topic) ?? NOT_HELD
      from = this.#filters.matching(topic).reduce((lowest, holds) => Math.min(lowest, heldFrom(holds, log)), sketched)
      cache.set(topic, from)
      if (++this.#misses % CACHED_MAX === 0) this.#cache.clear()
    }
    return from
  }

  isInFlight(log: LogId, from: Position, to: Position): boolean {
    return this.#inFlight.get(log)?.overlaps(from, to) ?? false
  }

  #holdsOf(filter: string): FilterHolds {
    return this.#filters.update(filter, (holds) => holds ?? new FilterHolds())
  }
}

const heldFrom = ({ behind, away }: FilterHolds, log: LogId): Position =>
  Math.min(behind?.get(log) ?? NOT_HELD, away === undefined ? NOT_HELD : (away.get(log) ?? 0))
