// SPDX-License-Identifier: Apache-2.0
// Cluster tables of a single node, in memory.
import type { ClusterTable, ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'

/** The schema table is backed by `schemas` and modifies it. The other tables start empty. */
export const tablesWith = (schemas: Map<string, unknown>): ClusterTables =>
  ({ table: () => tableOf(new Map()), versionedTable: () => tableOf(schemas) }) as unknown as ClusterTables

function tableOf(entries: Map<string, unknown>): Partial<ClusterTable<unknown> & VersionedTable<unknown>> {
  let follower = (_changed: readonly string[]): void => {}
  const revisionOf = (name: string): number => Number(entries.has(name))
  const write = (changes: ReadonlyMap<string, unknown>): true => {
    for (const [name, entry] of changes) entry === undefined ? entries.delete(name) : entries.set(name, entry)
    follower([...changes.keys()])
    return true
  }
  return {
    entries,
    revisionOf,
    commitIf: async (expected, changes) => [...expected].every(([name, revision]) => revisionOf(name) === revision) && write(changes),
    read: async (name) => entries.get(name),
    update: async (name, edit) => void write(new Map([[name, edit(entries.get(name))]])),
    refresh: async () => undefined,
    watch: async (one) => {
      follower = one
      one([...entries.keys()])
    },
  }
}
