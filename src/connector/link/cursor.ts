// SPDX-License-Identifier: Apache-2.0
// How far a sink or route has got with one filter. When filters are edited, a reader can go back for the backlog of one filter, and
// skips what it has already forwarded under the others (D-2672).
import { covers, filterLevels } from '#base/filter-relation'
import { matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'

export type Offsets = readonly (readonly [LogId, Position])[]

export interface Cursor {
  readonly filter: string
  /** Where the filter resumes. */
  readonly places: Offsets
  /** Cursors that are further ahead. The messages that they have passed are skipped. */
  readonly passed?: readonly Cursor[] | undefined
}

export const isCovered = (filter: string, by: readonly string[]): boolean =>
  by.includes(filter) || by.some((outer) => covers(filterLevels(outer), filterLevels(filter)))

/** A log that `b` lacks is read from its start, unless `isPartial` says that `b` had no interest in it. */
export function earliest(a: Offsets, b: Offsets, isPartial = false): Offsets {
  const others = new Map(b)
  return a.map(([log, position]) => [log, Math.min(position, others.get(log) ?? (isPartial ? position : 0))])
}

/** What `cursors` have passed beyond `places`, with one cursor per filter. Undefined for nothing. */
export function passedBeyond(places: Offsets, cursors: readonly Cursor[] = []): readonly Cursor[] | undefined {
  if (cursors.length === 0) return undefined
  const reached = new Map(places)
  const byFilter = new Map<string, Map<LogId, Position>>()
  for (const cursor of new Set(cursors.flatMap((outer) => [outer, ...(outer.passed ?? [])]))) {
    const ahead = byFilter.get(cursor.filter) ?? new Map<LogId, Position>()
    for (const [log, position] of cursor.places) if (position > (ahead.get(log) ?? reached.get(log) ?? position)) ahead.set(log, position)
    if (ahead.size > 0) byFilter.set(cursor.filter, ahead)
  }
  return byFilter.size === 0 ? undefined : Array.from(byFilter, ([filter, ahead]) => ({ filter, places: [...ahead] }))
}

/** Looks up the result of `passedBeyond` by record. */
export class PassedRecords {
  readonly #cursors: readonly { readonly filter: string; readonly ends: ReadonlyMap<LogId, Position> }[]

  constructor(passed: readonly Cursor[]) {
    this.#cursors = passed.map(({ filter, places }) => ({ filter, ends: new Map(places) }))
  }

  /** Whether the reader has been beyond this position before. */
  isRevisited(log: LogId, position: Position): boolean {
    return this.#cursors.some(({ ends }) => position < (ends.get(log) ?? 0))
  }

  has(log: LogId, position: Position, topic: string): boolean {
    return this.#cursors.some(({ filter, ends }) => position < (ends.get(log) ?? 0) && matches(filter, topic))
  }
}
