// SPDX-License-Identifier: Apache-2.0
// A series that a node gives in parts, put together. Parts cover different messages, but may share intervals.
import type { Aggregate } from '#contract/client/search-client'

export interface SeriesRow {
  readonly time: string
  readonly topic?: string
  readonly value: number
  readonly count: number
}

export class SeriesParts {
  /** By time and topic. All times have the same length, so the keys sort as rows do. */
  readonly #rows = new Map<string, SeriesRow>()

  add(rows: readonly SeriesRow[], aggregate: Aggregate): void {
    for (const row of rows) {
      const key = row.time + (row.topic ?? '')
      const known = this.#rows.get(key)
      this.#rows.set(key, known === undefined ? row : { ...row, value: combined(known, row, aggregate), count: known.count + row.count })
    }
  }

  get rows(): readonly SeriesRow[] {
    return [...this.#rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row)
  }
}

function combined(a: SeriesRow, b: SeriesRow, aggregate: Aggregate): number {
  if (aggregate === 'avg') return (a.value * a.count + b.value * b.count) / (a.count + b.count)
  return aggregate === 'min' || aggregate === 'max' ? Math[aggregate](a.value, b.value) : a.value + b.value
}
