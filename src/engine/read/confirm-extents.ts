// SPDX-License-Identifier: Apache-2.0
// Implements `EngineClient.confirm`.
import type { ConfirmedExtent, LogId } from '#contract/client/engine-client'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'

interface Logs {
  readonly table: Pick<LogTable, 'describe' | 'extent' | 'remote'>
  /** Undefined on a standalone node, where every extent is current. */
  readonly cluster: Pick<EngineCluster, 'catchUpCatalogue' | 'findSilent' | 'isUnknown'> | undefined
}

/** `own` maps a tenant's id to the table's. Known logs catch up beside the catalogue, so the usual cost is one round trip. */
export async function confirmExtents(
  { table, cluster }: Logs,
  logs: readonly LogId[],
  own: (log: LogId) => LogId,
): Promise<ReadonlyMap<LogId, ConfirmedExtent>> {
  const listed = (): readonly LogId[] => logs.flatMap((log) => table.describe(own(log))?.id ?? [])
  const known = new Set(listed())
  const [hasCatalogue = true, late = []] = await Promise.all([cluster?.catchUpCatalogue(), cluster?.findSilent([...known])])
  const learned = listed().filter((log) => !known.has(log))
  const silent = new Set([...late, ...((await cluster?.findSilent(learned)) ?? [])])
  const extentOf = (log: LogId | undefined): ConfirmedExtent => {
    if (log === undefined) return { kind: hasCatalogue ? 'removed' : 'unknown' }
    if (!silent.has(log)) return { kind: 'current', ...table.extent(log) }
    // Reading a silent remote log fails, unless it looks empty and no host is asked.
    const hidesSilence = table.remote(log) !== undefined && table.extent(log).end === 0
    return hidesSilence || cluster?.isUnknown(log) === true ? { kind: 'unknown' } : { kind: 'stale', ...table.extent(log) }
  }
  return new Map(logs.map((log) => [log, extentOf(table.describe(own(log))?.id)]))
}
