// SPDX-License-Identifier: Apache-2.0
// Stores the former behaviours that an operator has ended for the whole installation, as one row each in the root group (D-3310).
import type { Adoptions } from '#base/compatibility/compatibility'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { AdoptionStore } from '../../cluster-versions.ts'

const READ_MS_MAX = 5_000

export class AdoptionTable implements Adoptions, AdoptionStore {
  readonly #table: VersionedTable<true>
  readonly #listeners = new Set<() => void>()

  constructor(tables: ClusterTables) {
    this.#table = tables.versionedTable('adopted-defaults', (value) => (value === true ? value : undefined))
  }

  /** The table seems empty until this has resolved. */
  load(): Promise<void> {
    return this.#table.watch(() => {
      for (const listener of this.#listeners) listener()
    })
  }

  has(name: string): boolean {
    return this.#table.entries.has(name)
  }

  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  upToDate(): Promise<void> {
    return this.#table.upToDate(READ_MS_MAX)
  }

  async add(name: string): Promise<void> {
    await this.#table.commitIf(new Map(), new Map([[name, true]]))
  }
}
