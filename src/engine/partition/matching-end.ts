// SPDX-License-Identifier: Apache-2.0
// Finds the end of a log's records that match one filter. The result is cached, so later calls scan only new batches.
import type { Clock } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import { Mutex } from '../log/maintenance/mutex.ts'
import { lastMatchInTail, type Range } from '../log/search/last-match.ts'
import type { Tail } from '../log/tail.ts'

/** This node's view of a log. Only a local replica has a tail. */
export interface SearchedLog {
  tail(): Tail | undefined
  extent(): { readonly first: Position; readonly end: Position }
  /** Changes when records may have been removed. Undefined unless this node stores the whole log. */
  storeVersion(): number | undefined
}

/** Removing the cached record sends no notification, so it is rechecked after this long, unless the store is known to be unchanged. */
const CACHE_TTL_MS = 1_000

export class MatchingEnd {
  readonly #log: SearchedLog
  readonly #clock: Clock
  readonly #filter: string
  /** Searches a full replica, local or remote. */
  readonly #search: (range: Range) => Promise<Position | undefined>
  readonly #mutex = new Mutex()
  /** Position after the last matching record before `#scannedTo`. */
  #end: Position | undefined
  #scannedTo: Position = 0
  #seenAtMs = 0
  /** The store's version before `#end` was found. */
  #seenIn: number | undefined

  constructor(log: SearchedLog, clock: Clock, filter: string, search: (range: Range) => Promise<Position | undefined>) {
    this.#log = log
    this.#clock = clock
    this.#filter = filter
    this.#search = search
  }

  async get(): Promise<Position | undefined> {
    if (this.#scannedTo !== this.#log.extent().end || this.#isStale) await this.#mutex.run(() => this.#update())
    return this.#end !== undefined && this.#end > this.#log.extent().first ? this.#end : undefined
  }

  get #isStale(): boolean {
    if (this.#end === undefined || this.#clock.monotonic() - this.#seenAtMs < CACHE_TTL_MS) return false
    return this.#seenIn === undefined || this.#seenIn !== this.#log.storeVersion()
  }

  async #update(): Promise<void> {
    const tail = this.#log.tail()
    const version = this.#log.storeVersion()
    const { first, end: to } = this.#log.extent()
    const from = Math.max(first, this.#scannedTo)
    const { end: inTail, clearFrom } = tail === undefined ? { end: undefined, clearFrom: to } : lastMatchInTail(tail, this.#filter, from)
    const later = inTail ?? (clearFrom > from ? await this.#search({ from, to: clearFrom }) : undefined)
    if (later !== undefined) this.#found(later, version)
    else if (this.#end !== undefined && this.#isStale) this.#found(await this.#lastUpTo(this.#end), version)
    this.#scannedTo = to
  }

  async #lastUpTo(end: Position): Promise<Position | undefined> {
    const { first } = this.#log.extent()
    if (end <= first) return undefined
    return (await this.#search({ from: end - 1, to: end })) ?? (await this.#search({ from: first, to: end - 1 }))
  }

  #found(end: Position | undefined, version: number | undefined): void {
    this.#seenIn = version
    this.#end = end
    this.#seenAtMs = this.#clock.monotonic()
  }
}
