// SPDX-License-Identifier: Apache-2.0
// Merges the partial results of a time-series query. They cover different messages but may share intervals.
import { stringifyValue } from '#base/value/json'
import type { Numeric } from '#base/value/number'
import { maxOf, minOf, type Operand, operandOf, sumOf } from '#base/value/operand'
import { isExactNumber } from '#base/value/value'
import type { Aggregate } from '#contract/client/search-client'

export interface SeriesRow {
  readonly time: string
  readonly topic?: string
  readonly group?: readonly unknown[]
  readonly value: Numeric
  readonly count: number
}

export class SeriesMerger {
  /** Keyed by time and topic or group. Timestamps have a fixed length, so the keys sort in row order. */
  readonly #rows = new Map<string, SeriesRow>()

  add(rows: readonly SeriesRow[], aggregate: Aggregate): void {
    for (const row of rows) {
      const key = row.time + (row.topic ?? groupKeyOf(row.group))
      const known = this.#rows.get(key)
      this.#rows.set(key, known === undefined ? row : { ...row, value: combined(known, row, aggregate), count: known.count + row.count })
    }
  }

  get rows(): readonly SeriesRow[] {
    return [...this.#rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row)
  }
}

/** Parts may spell an equal number differently: 21 and 21.0. */
const groupKeyOf = (group: readonly unknown[] = []): string =>
  stringifyValue(group.map((value) => (isExactNumber(value) ? operandOf(value) : value)))

function combined(a: SeriesRow, b: SeriesRow, aggregate: Aggregate): Operand {
  if (aggregate === 'avg') return (Number(a.value) * a.count + Number(b.value) * b.count) / (a.count + b.count)
  return { min: minOf, max: maxOf, sum: sumOf, count: sumOf }[aggregate](operandOf(a.value), operandOf(b.value))
}
