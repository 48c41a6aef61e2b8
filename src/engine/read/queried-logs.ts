// SPDX-License-Identifier: Apache-2.0
// Selects the logs that a query must read. The hash of a topic names a stripe in every set, including sets that the topic was never
// routed to, so an unavailable log is left out unless the topic's settings allow for it.
import type { LogDescription } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'

interface Logs {
  readonly table: LogTable
  readonly cluster: Pick<EngineCluster, 'unavailable' | 'mayHaveOneCopy'> | undefined
}

export function queriedLogs({ table, cluster }: Logs, tenant: TenantId, filter: string): readonly LogDescription[] {
  const logs = table.matchingIds(tenant, filter).flatMap((log) => table.describe(log) ?? [])
  const isSharedAndDown = ({ id, copies }: LogDescription): boolean => copies === 1 && cluster?.unavailable.has(id) === true
  if (!logs.some(isSharedAndDown) || cluster?.mayHaveOneCopy(tenant, filter) === true) return logs
  return logs.filter((log) => !isSharedAndDown(log))
}
