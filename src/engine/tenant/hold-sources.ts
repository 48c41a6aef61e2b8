// SPDX-License-Identifier: Apache-2.0
// Tells retention and purging where the holds of each running tenant come from.
import type { LogTable } from '../catalogue/log-table.ts'
import type { HoldSources } from '../maintenance/hold-collector.ts'
import type { TenantViews } from './tenant-views.ts'

export const holdSourcesOf = (table: LogTable, views: () => TenantViews): HoldSources => ({
  holdSources: () => new Map([...views().all()].flatMap(({ tenant, holdSource }) => (holdSource ? [[tenant, holdSource]] : []))),
  tenantOf: (log) => table.tenantOf(log),
  endsOf: (tenant) => new Map(table.replicasOf(tenant).flatMap(({ isHeld, machine }) => (isHeld ? [] : [[machine.log, machine.end]]))),
})
