// SPDX-License-Identifier: Apache-2.0
// The row that every restore leaves in the root group. Releases before 0.4.0 never open its table.
import { arrayOf, isCount, isString, objectOf } from '#base/text/json-shape'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { Restoration } from '#contract/client/restoration'

export interface RestorationRow {
  /** The time of the restored data. */
  readonly takenAtMs: number
  readonly origins: readonly string[]
  readonly isTrial?: true | undefined
  readonly areArchivesPaused?: true | undefined
  /** 0.4.0 ignores a row without it. */
  readonly holds: { readonly fromMs: number }
}

export const RESTORATION_TABLE = 'restoration'
export const RESTORATION_ROW = 'last'
const READ_MS_MAX = 5_000

const isRow = objectOf({ takenAtMs: isCount, origins: arrayOf(isString) })

export const readRestoration = (value: unknown): RestorationRow | undefined => (isRow(value) ? (value as RestorationRow) : undefined)

export class RestorationTable implements Restoration {
  readonly #table: VersionedTable<RestorationRow>
  readonly #listeners = new Set<() => void>()

  constructor(tables: ClusterTables) {
    this.#table = tables.versionedTable(RESTORATION_TABLE, readRestoration)
  }

  /** The cluster seems never to have been restored until this has resolved. */
  load(): Promise<void> {
    return this.#table.watch(() => {
      for (const listener of this.#listeners) listener()
    })
  }

  get row(): RestorationRow | undefined {
    return this.#table.entries.get(RESTORATION_ROW)
  }

  get isTrial(): boolean {
    return this.row?.isTrial === true
  }

  get trialTimeMs(): number | undefined {
    return this.isTrial ? this.row?.takenAtMs : undefined
  }

  get isReadOnly(): boolean {
    return this.isTrial || this.row?.areArchivesPaused === true
  }

  get origins(): readonly string[] {
    return this.row?.origins ?? []
  }

  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  upToDate(): Promise<void> {
    return this.#table.upToDate(READ_MS_MAX)
  }

  /** A compare-and-set loop. `change` writes nothing by returning its argument. */
  async update(change: (row: RestorationRow) => RestorationRow): Promise<void> {
    for (;;) {
      const [row, revision] = [this.row, this.#table.revisionOf(RESTORATION_ROW)]
      const next = row && change(row)
      if (next === row || (await this.#table.commitIf(new Map([[RESTORATION_ROW, revision]]), new Map([[RESTORATION_ROW, next]])))) return
    }
  }
}
