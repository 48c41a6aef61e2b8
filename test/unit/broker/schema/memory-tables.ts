// SPDX-License-Identifier: Apache-2.0
// Cluster tables of a single node, in memory.
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'

/** The schema table is backed by `schemas` and modifies it. The other tables start empty. */
export const tablesWith = (schemas: Map<string, unknown>): ClusterTables =>
  ({ table: (name: string) => tableOf(name === 'schemas' ? schemas : new Map()) }) as unknown as ClusterTables

function tableOf(entries: Map<string, unknown>): Partial<ClusterTable<unknown>> {
  let follower = (_changed: readonly string[]): void => {}
  const put = async (name: string, entry: unknown): Promise<void> => {
    entries.set(name, entry)
    follower([name])
  }
  return {
    entries,
    put,
    add: async (name, entry) => !entries.has(name) && (await put(name, entry)) === undefined,
    remove: async (name) => entries.delete(name) && follower([name]) === undefined,
    refresh: async () => undefined,
    watch: async (one) => {
      follower = one
      one([...entries.keys()])
    },
  }
}
