// SPDX-License-Identifier: Apache-2.0
// Removes a deleted tenant's logs. The catalogue is the only state, so any node can continue where another has stopped.
import { assert } from '#base/assert'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'

const LOGS_PER_CALL = 32

export interface ErasureDeps {
  readonly table: LogTable
  readonly logs: Pick<DynamicLogs, 'remove'>
  /** Undefined on a standalone node. */
  readonly cluster: Pick<EngineCluster, 'requireCaughtUp'> | undefined
}

/** Resolves with the number of logs left. The oldest go first, because a split creates a child again while its parent exists. */
export async function eraseLogs({ table, logs, cluster }: ErasureDeps, tenant: TenantId): Promise<number> {
  assert(tenant !== DEFAULT_TENANT, 'the default tenant is never deleted')
  const catalogued = async () => {
    await cluster?.requireCaughtUp([])
    return table.descriptionsOf(tenant).flatMap(({ id, storage }) => {
      const name = table.nameOf(id)
      return name === undefined ? [] : { storage, name }
    })
  }
  const removals = (await catalogued()).slice(0, LOGS_PER_CALL).map(({ storage, name }) => logs.remove(storage, name))
  // A failure must not end the call while other removals run.
  await Promise.allSettled(removals)
  await Promise.all(removals)
  return (await catalogued()).length
}
