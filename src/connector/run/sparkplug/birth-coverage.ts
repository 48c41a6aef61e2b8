// SPDX-License-Identifier: Apache-2.0
// Records since when all Sparkplug births that match a filter have been stored. Brokers store them for as long as the filter has a row,
// so a row that is written or removed late never claims too much (D-3100).
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { IsBirthCovered } from '#search'
import { filtersOverlap } from '../../link/routes.ts'

/** A node may see a row before the connector that needs it. */
const UNUSED_MS_MAX = 2_000

interface Row {
  readonly sinceMs: number
}

export class BirthCoverage {
  /** The birth filters of the connectors that decode Sparkplug. */
  needed: readonly string[] = []
  readonly #clock: Clock
  readonly #table: ClusterTable<Row>
  #unusedSince = new Map<string, number>()

  constructor(clock: Clock, tables: ClusterTables) {
    this.#clock = clock
    this.#table = tables.table('sparkplug-births', readRow)
  }

  /** The births that this broker must store. */
  get filters(): readonly string[] {
    return [...new Set([...this.needed, ...this.#table.entries.keys()])]
  }

  watch(listener: () => void): Promise<void> {
    return this.#table.watch(listener)
  }

  readonly covers: IsBirthCovered = (topic, timeMs) => {
    for (const [filter, { sinceMs }] of this.#table.entries) if (sinceMs <= timeMs && matches(filter, topic)) return true
    return false
  }

  /** A row stays while it overlaps a needed filter, so that an edited connector keeps its births. */
  async reconcile(): Promise<void> {
    const [table, needed, nowMs] = [this.#table, this.needed, this.#clock.monotonic()]
    const exact = new Set(needed)
    const unused = [...table.entries.keys()].filter((row) => !exact.has(row) && !needed.some((filter) => filtersOverlap(row, filter)))
    this.#unusedSince = new Map(unused.map((row) => [row, this.#unusedSince.get(row) ?? nowMs]))
    for (const [row, sinceMs] of this.#unusedSince) if (nowMs - sinceMs >= UNUSED_MS_MAX) await table.remove(row)
    const sinceMs = Math.floor(this.#clock.realtime())
    await Promise.all([...exact].filter((filter) => !table.entries.has(filter)).map((filter) => table.add(filter, { sinceMs })))
  }
}

function readRow(value: unknown): Row | undefined {
  const { sinceMs } = value as Partial<Row>
  return typeof sinceMs === 'number' ? { sinceMs } : undefined
}
