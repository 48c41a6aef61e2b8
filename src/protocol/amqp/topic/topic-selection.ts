// SPDX-License-Identifier: Apache-2.0
// A multiset of topic filters. No operation but iteration costs more as it grows, because every binding of amq.topic changes it.
import { FilterShapes } from '#base/collection/filter-shapes'
import type { LogDescription } from '#contract/client/engine-client'
import { DELAYED_FILTER } from '../delayed/delayed-exchanges.ts'

/** The most filters that a read names. */
export const COVER_MAX = 256

/** Delayed messages have the only system topics that are forwarded. */
const EVERYTHING = ['#', DELAYED_FILTER]

export class TopicSelection {
  readonly #counts = new Map<string, number>()
  readonly #shapes = new FilterShapes()
  /** The number of distinct filters below each first level, as in 'plant/#'. */
  readonly #roots = new Map<string, number>()
  #cover: readonly string[] | undefined

  constructor(filters: Iterable<string> = []) {
    for (const filter of filters) this.add(filter)
  }

  /** The number of distinct filters. */
  get size(): number {
    return this.#counts.size
  }

  get filters(): Iterable<string> {
    return this.#counts.keys()
  }

  /** At most COVER_MAX filters that match at least the selected topics. */
  get cover(): readonly string[] {
    const listed = [this.#counts, this.#roots].find(({ size }) => size <= COVER_MAX)
    this.#cover ??= listed === undefined ? EVERYTHING : [...listed.keys()]
    return this.#cover
  }

  /** Returns whether the filter is new. */
  add(filter: string): boolean {
    if (changeCount(this.#counts, filter, 1) > 1) return false
    this.#shapes.add(filter)
    changeCount(this.#roots, rootOf(filter), 1)
    this.#cover = undefined
    return true
  }

  /** `filter` must have been added. Returns whether that was its last use. */
  delete(filter: string): boolean {
    if (changeCount(this.#counts, filter, -1) > 0) return false
    this.#shapes.remove(filter)
    changeCount(this.#roots, rootOf(filter), -1)
    this.#cover = undefined
    return true
  }

  matches(topic: string): boolean {
    return this.size > 0 && this.#shapes.candidates(topic).some((filter) => this.#counts.has(filter))
  }

  /** Whether the log is durable and may hold a matching topic. */
  concerns({ storage, topic }: LogDescription): boolean {
    return storage !== 'memory' && (topic === undefined ? this.size > 0 : this.matches(topic))
  }
}

function rootOf(filter: string): string {
  const slash = filter.indexOf('/')
  return slash === -1 ? filter : `${filter.slice(0, slash)}/#`
}

/** Returns the new count. */
function changeCount(counts: Map<string, number>, key: string, change: number): number {
  const count = (counts.get(key) ?? 0) + change
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
  return count
}
