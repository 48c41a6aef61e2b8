// SPDX-License-Identifier: Apache-2.0
// A snapshot of retention holds: the first position of each topic that a reader still needs. Holds with the same filter are merged in a
// trie. Its size does not grow with the number of offline sessions: beyond a limit, their holds are approximated, except for a few topics
// in focus (D-1023).

import { FilterTrie } from '#base/collection/filter-trie'
import { hasWildcard } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { DurableReader } from '#contract/client/retention-holds'
import { TopicTrie } from '../log/topic/topic-trie.ts'
import { OfflineHoldSketch } from './offline-hold-sketch.ts'

export const NOT_HELD = Number.POSITIVE_INFINITY
/** Bounds the cached results over all logs. */
const CACHED_MAX = 65_536
/** Further filters go into the sketch. */
export const EXACT_FILTERS_MAX = 20_000
/** How many of the readers that share a filter are named, starting with the one furthest behind. */
const NAMED_READERS_MAX = 8

type Positions = ReadonlyMap<LogId, Position>

/** The topics whose holds must be exact. */
export class TopicFocus {
  readonly topics: ReadonlySet<string>
  #trie: TopicTrie | undefined

  constructor(topics: Iterable<string> = []) {
    this.topics = new Set(topics)
  }

  isMatchedBy(filter: string): boolean {
    if (!hasWildcard(filter)) return this.topics.has(filter)
    if (this.#trie === undefined) {
      this.#trie = new TopicTrie()
      for (const name of this.topics) this.#trie.add({ id: 0, name, last: 0 })
    }
    return this.#trie.match(filter, Number.POSITIVE_INFINITY)?.length !== 0
  }
}

/** A filter that holds a record, with some of its readers that do. */
export interface Holder {
  readonly filter: string
  readonly readers: readonly DurableReader[]
}

/** The lowest positions that the readers of one filter still need. */
class FilterHolds {
  readonly filter: string
  /** Positions of connected readers. */
  behind: Map<LogId, Position> | undefined
  /** Stored positions. A log without an entry is held from its start. */
  reached: Positions | undefined
  /** By the sum of their positions, ascending. */
  readonly readers: { readonly reader: DurableReader; readonly reached: Positions; readonly sum: number }[] = []

  constructor(filter: string) {
    this.filter = filter
  }

  add(reached: Positions, reader: DurableReader | undefined): void {
    const lowest = this.reached ?? reached
    let [sum, isLower] = [0, false]
    for (const [log, position] of lowest) {
      sum += reached.get(log) ?? 0
      isLower ||= (reached.get(log) ?? 0) < position
    }
    this.reached = isLower ? new Map(Array.from(lowest, ([log, at]) => [log, Math.min(at, reached.get(log) ?? 0)])) : lowest
    const { readers } = this
    if (reader === undefined || sum >= (readers[NAMED_READERS_MAX - 1]?.sum ?? NOT_HELD)) return
    readers.splice(readers.findLastIndex((other) => other.sum <= sum) + 1, 0, { reader, reached, sum })
    readers.splice(NAMED_READERS_MAX)
  }

  heldFrom(log: LogId): Position {
    return Math.min(this.behind?.get(log) ?? NOT_HELD, this.reached === undefined ? NOT_HELD : (this.reached.get(log) ?? 0))
  }
}

export class RetentionHoldTable {
  readonly #filters = new FilterTrie<FilterHolds>()
  readonly #byFilter = new Map<string, FilterHolds>()
  #sketch: OfflineHoldSketch | undefined
  readonly #cache = new Map<LogId, Map<string, Position>>()
  #misses = 0
  /** Log ends at the time of the snapshot. */
  readonly #ends: Positions
  readonly #focus: TopicFocus

  constructor(ends: Positions, focus = new TopicFocus()) {
    this.#ends = ends
    this.#focus = focus
  }

  /** Holds the matching records of one log. */
  behind(filter: string, log: LogId, from: Position): void {
    const holds = this.#holdsOf(filter)
    holds.behind ??= new Map()
    holds.behind.set(log, Math.min(from, holds.behind.get(log) ?? NOT_HELD))
  }

  /** Holds all matching records except those before `reached`. */
  offline(filter: string, reached: Positions, reader?: DurableReader): void {
    if (this.#byFilter.size >= EXACT_FILTERS_MAX && !this.#byFilter.has(filter) && !this.#focus.isMatchedBy(filter)) {
      this.#sketch ??= new OfflineHoldSketch(this.#ends)
      if (this.#sketch.add(filter, reached)) return
    }
    this.#holdsOf(filter).add(reached, reader)
  }

  heldFrom(log: LogId, topic: string): Position {
    if (this.#byFilter.size === 0) return NOT_HELD
    let cache = this.#cache.get(log)
    if (cache === undefined) {
      cache = new Map()
      this.#cache.set(log, cache)
    }
    let from = cache.get(topic)
    if (from === undefined) {
      from = this.#filters.matching(topic).reduce((lowest, holds) => Math.min(lowest, holds.heldFrom(log)), this.#sketchedFrom(log, topic))
      cache.set(topic, from)
      if (++this.#misses % CACHED_MAX === 0) this.#cache.clear()
    }
    return from
  }

  /** Whether the sketch may be wrong to hold the topic's records before `end`. */
  isApproximate(log: LogId, topic: string, end: Position): boolean {
    return this.#sketchedFrom(log, topic) < end
  }

  /** The exact holders of the topic's records before `end`. */
  holdersOf(log: LogId, topic: string, end: Position): readonly Holder[] {
    return this.#filters.matching(topic).flatMap((holds) => {
      const readers = holds.readers.flatMap(({ reader, reached }) => ((reached.get(log) ?? 0) < end ? reader : []))
      return holds.heldFrom(log) < end ? { filter: holds.filter, readers } : []
    })
  }

  #sketchedFrom(log: LogId, topic: string): Position {
    return this.#sketch === undefined || this.#focus.topics.has(topic) ? NOT_HELD : this.#sketch.heldFrom(log, topic)
  }

  #holdsOf(filter: string): FilterHolds {
    const known = this.#byFilter.get(filter)
    if (known !== undefined) return known
    const holds = this.#filters.update(filter, () => new FilterHolds(filter))
    this.#byFilter.set(filter, holds)
    return holds
  }
}
