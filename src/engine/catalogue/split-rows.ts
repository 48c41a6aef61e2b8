// SPDX-License-Identifier: Apache-2.0
// The root group's record of stripe splits. Drivers only add rows, so concurrent ones agree.
//
//   PARENT '/' INDEX -> {"position", "offsetBase"}      the log PARENT has handed the topics of stripe INDEX over
//   INDEX            -> {"marker"}                      every set has done so
import { isCount, objectOf } from '#base/text/json-shape'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { LogId, StripeOrigin } from '#contract/client/engine-client'

export type Handover = Omit<StripeOrigin, 'parent'>

interface CompletedSplit {
  /** See `StripeRoutes.markerOf`. It is recorded because the log itself can be discarded. */
  readonly marker: LogId
}

const isHandover = objectOf({ position: isCount, offsetBase: isCount })
const isCompletedSplit = objectOf({ marker: isCount })

export class SplitRows {
  readonly #table: ClusterTable<Handover | CompletedSplit>

  constructor(tables: Pick<ClusterTables, 'table'>) {
    this.#table = tables.table('stripeSplits', (value) =>
      isHandover(value) || isCompletedSplit(value) ? (value as Handover | CompletedSplit) : undefined,
    )
  }

  /** Resolves after the first call of `listener`. */
  watch(listener: () => void): Promise<void> {
    return this.#table.watch(listener)
  }

  handoverOf(parent: LogId, index: number): Handover | undefined {
    const row = this.#table.entries.get(`${parent}/${index}`)
    return row !== undefined && 'position' in row ? row : undefined
  }

  markerOf(index: number): LogId | undefined {
    const row = this.#table.entries.get(String(index))
    return row !== undefined && 'marker' in row ? row.marker : undefined
  }

  async addHandover(parent: LogId, index: number, handover: Handover): Promise<void> {
    await this.#table.add(`${parent}/${index}`, handover)
  }

  /** For a parent that has lost records in a recovery. */
  replaceHandover(parent: LogId, index: number, handover: Handover): Promise<void> {
    return this.#table.put(`${parent}/${index}`, handover)
  }

  async complete(index: number, marker: LogId): Promise<void> {
    await this.#table.add(String(index), { marker })
  }

  /** Resolves once this node knows whether the split that creates stripe `index` is complete. */
  refresh(index: number): Promise<void> {
    return this.#table.refresh(String(index))
  }
}
