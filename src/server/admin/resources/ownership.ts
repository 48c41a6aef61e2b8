// SPDX-License-Identifier: Apache-2.0
// Records which items came from a resource file, so that pruning spares those that clients and operators created (D-4602).
//
//   name := tenant id '/' digest of the resource's name and the item's identity          entry := the scope of the file
import { slicesOf } from '#base/collection/slices'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import { KV_LIMITS } from '#contract/client/kv-client'
import type { TenantId } from '#contract/record/tenant'
import { digestOf } from '#contract/resource/item'
import type { Resource } from '#contract/resource/resource'

/** The file of the whole cluster and a tenant's own file never prune each other's items. */
export type Owner = 'cluster' | 'tenant'

const READ_DEADLINE_MS = 10_000
/** A commit also writes and reads the table's head. */
const ROWS_PER_COMMIT = KV_LIMITS.transactionPartsMax - 2

export const ownershipKey = (tenant: TenantId, { name }: Resource, identity: string): string =>
  `${tenant}/${digestOf(`${name} ${identity}`)}`

export class Ownership {
  readonly #table: VersionedTable<Owner>
  #loading: Promise<void> | undefined

  constructor(tables: Pick<ClusterTables, 'versionedTable'>) {
    this.#table = tables.versionedTable('applied-resources', (value) => (value === 'cluster' || value === 'tenant' ? value : undefined))
  }

  /** By `ownershipKey`. A node loads the table when it first needs it. */
  async read(): Promise<ReadonlyMap<string, Owner>> {
    this.#loading ??= this.#table.watch(() => {})
    await this.#loading
    await this.#table.upToDate(READ_DEADLINE_MS)
    return this.#table.entries
  }

  /** Undefined forgets the items. Writes only the rows that differ. */
  async record(keys: readonly string[], owner: Owner | undefined): Promise<void> {
    const changed = keys.filter((key) => this.#table.entries.get(key) !== owner)
    for (const slice of slicesOf(changed, ROWS_PER_COMMIT)) await this.#table.commitIf(new Map(), new Map(slice.map((key) => [key, owner])))
  }

  /** A step of erasing a deleted tenant. */
  async erase(tenant: TenantId): Promise<boolean> {
    const keys = [...(await this.read()).keys()].filter((key) => key.startsWith(`${tenant}/`))
    await this.record(keys, undefined)
    return true
  }
}
