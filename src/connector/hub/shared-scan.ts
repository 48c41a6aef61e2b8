// SPDX-License-Identifier: Apache-2.0
// Reads the new records of each log once for all sites of this node. A site reads a log only where the scan has found its topics, so a
// busy hub's cost does not grow with its idle sites.
import { FilterTrie } from '#base/collection/filter-trie'
import type { Clock, Timer } from '#base/port/clock'
import type { LogDescription, LogId, Position } from '#contract/client/engine-client'
import { LogFollower } from '#messaging'
import { isDurable, type ReadStore } from '../run/log-reader.ts'

/** With more filters, the scan reads all topics instead of sending the list with each read. */
const FILTERS_MAX = 64
const ALL_TOPICS: readonly string[] = ['#']
const PAUSE_MS = 10
/** How often sites without matches move their offsets forward. */
const ADVANCE_MS = 5_000

interface Watch {
  /** By log: no matching record lies between this position and the scanned one. */
  readonly clearFrom: Map<LogId, Position>
  onMatch: (() => void) | undefined
}

interface ScannedLog {
  readonly follower: LogFollower
  /** The records in [start, end) were scanned. */
  start: Position
  end: Position
  /** `end` as of the last advance. */
  advanced: Position
}

export class SharedScan {
  readonly #clock: Clock
  readonly #store: ReadStore
  readonly #watches = new FilterTrie<Set<Watch>>()
  readonly #watched = new Map<string, Set<Watch>>()
  readonly #logs = new Map<LogId, ScannedLog>()
  /** Undefined after a change. The array is replaced rather than modified, because reads cache by its identity. */
  #filters: readonly string[] | undefined
  #timer: Timer | undefined
  #isAwaitingGrowth = false

  constructor(clock: Clock, store: ReadStore) {
    this.#clock = clock
    this.#store = store
  }

  /** The store for a reader of `filters`, until `close` is called. */
  watch(filters: readonly string[]): { readonly store: ReadStore; close(): void } {
    const watch: Watch = { clearFrom: new Map([...this.#logs].map(([log, { end }]) => [log, end])), onMatch: undefined }
    for (const filter of filters) {
      const watches = this.#watched.get(filter) ?? new Set()
      if (watches.size === 0) this.#filters = undefined
      this.#watched.set(filter, watches.add(watch))
      this.#watches.update(filter, () => watches)
    }
    if (this.#timer === undefined) this.#advance()
    const close = (): void => {
      for (const filter of filters) this.#unwatch(filter, watch)
    }
    return { store: this.#viewOf(watch), close }
  }

  #unwatch(filter: string, watch: Watch): void {
    if (this.#watches.update(filter, (watches) => (watches?.delete(watch) && watches.size === 0 ? undefined : watches)) !== undefined)
      return
    this.#watched.delete(filter)
    this.#filters = undefined
    if (this.#watched.size > 0) return
    this.#timer?.cancel()
    this.#timer = undefined
    for (const { follower } of this.#logs.values()) follower.stop()
    this.#logs.clear()
  }

  #viewOf(watch: Watch): ReadStore {
    const store = this.#store
    const clearFrom = (log: LogId, { start }: ScannedLog): Position => Math.max(start, watch.clearFrom.get(log) ?? 0)
    return {
      lineage: store.lineage,
      idlePollMs: ADVANCE_MS,
      logs: () => store.logs(),
      describe: (log) => store.describe(log),
      heldBack: (log) => store.heldBack?.(log) ?? 0,
      extent: (log) => {
        const [extent, scanned] = [store.extent(log), this.#logs.get(log)]
        return scanned === undefined ? extent : { ...extent, end: Math.max(clearFrom(log, scanned), scanned.advanced) }
      },
      read: async (request) => {
        const { log, from } = request
        const scanned = this.#logs.get(log)
        const isClear = scanned !== undefined && from >= clearFrom(log, scanned) && from < scanned.end
        return isClear ? { batches: [], from, next: scanned.end, atEnd: false } : await store.read(request)
      },
      onceGrown: (listener) => {
        watch.onMatch = listener
      },
    }
  }

  #advance(): void {
    for (const [log, scanned] of this.#logs) {
      scanned.advanced = scanned.end
      if (this.#store.describe(log) !== undefined) continue
      scanned.follower.stop()
      this.#logs.delete(log)
    }
    this.#timer = this.#clock.after(ADVANCE_MS, () => this.#advance())
    this.#scan()
  }

  #scan(): void {
    if (this.#watched.size === 0) return
    for (const description of this.#store.logs()) {
      if (!isDurable(description) || (description.topic !== undefined && !this.#watches.matches(description.topic))) continue
      const { follower } = this.#logs.get(description.id) ?? this.#follow(description)
      if (follower.isBehind) follower.wake()
    }
    if (this.#isAwaitingGrowth) return
    this.#isAwaitingGrowth = true
    this.#store.onceGrown?.(() =>
      this.#clock.after(PAUSE_MS, () => {
        this.#isAwaitingGrowth = false
        this.#scan()
      }),
    )
  }

  /** Sites read what precedes the first scan by themselves. */
  #follow({ id: log, topic: logTopic }: LogDescription): ScannedLog {
    const { end } = this.#store.extent(log)
    let filters: readonly string[] = []
    const follower = new LogFollower({ clock: this.#clock, store: this.#store, reads: undefined }, log, end, {
      pauseMs: PAUSE_MS,
      hasCredit: () => true,
      request: () => {
        this.#filters ??= this.#watched.size > FILTERS_MAX ? ALL_TOPICS : [...this.#watched.keys()]
        filters = this.#filters
        return { filters }
      },
      take: async (page, from) => {
        const isComplete = page.from <= from && page.removed === undefined && (filters === this.#filters || filters === ALL_TOPICS)
        if (!isComplete) scanned.start = page.next
        scanned.end = page.next
        for (const topic of new Set(page.batches.flatMap(({ topics }) => topics))) this.#notify(topic, log, page.next)
        return page.next
      },
      lost: () => {},
      // The sites' own reads report the failure.
      failed: () => {
        scanned.start = scanned.end = follower.next = this.#store.extent(log).end
      },
    })
    const scanned = { follower, start: end, end, advanced: end }
    this.#logs.set(log, scanned)
    for (const watches of logTopic === undefined ? this.#watched.values() : this.#watches.matching(logTopic)) watches.forEach(wake)
    return scanned
  }

  #notify(topic: string, log: LogId, end: Position): void {
    for (const watches of this.#watches.matching(topic))
      for (const watch of watches) {
        watch.clearFrom.set(log, end)
        wake(watch)
      }
  }
}

function wake(watch: Watch): void {
  const { onMatch } = watch
  watch.onMatch = undefined
  onMatch?.()
}
