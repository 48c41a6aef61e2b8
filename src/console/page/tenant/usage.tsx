// SPDX-License-Identifier: Apache-2.0
// A tenant's alarms, and its use of each quota.

import type { AdminApi } from '../../api/admin-api.ts'
import type { TenantUsage } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount, formatPercent } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { AlarmText } from '../overview/alarm-text.tsx'
import { CLUSTER_SECTIONS } from '../page.ts'

type Quota = TenantUsage['quotas'][number]

/** The share at which the quota alarm fires. */
const NEARLY_FULL = 0.9

const amountOf = (name: string, value: number): string =>
  (name.includes('byte') ? formatBytes(value) : formatCount(value)) + (name.endsWith('_rate') ? '/s' : '')

function Share({ used, limit }: Quota) {
  if (used === undefined || !limit) return <>–</>
  return <span class={used >= limit * NEARLY_FULL ? 'bad' : undefined}>{formatPercent((100 * used) / limit)}</span>
}

const COLUMNS: readonly Column<Quota>[] = [
  { title: 'Quota', kind: 'name', render: ({ name }) => name },
  { title: 'Used', kind: 'number', render: ({ name, used }) => (used === undefined ? '–' : amountOf(name, used)) },
  { title: 'Limit', kind: 'number', render: ({ name, limit }) => (limit === undefined ? 'unlimited' : amountOf(name, limit)) },
  { title: 'Share', kind: 'number', isWide: true, render: (quota) => <Share {...quota} /> },
  { title: 'Refusals', kind: 'number', isWide: true, render: ({ refusals }) => formatCount(refusals) },
]

export function Usage({ api, tenant }: { readonly api: AdminApi; readonly tenant: string }) {
  const usage = usePolled(`usage ${tenant}`, 5000, () => api.get<TenantUsage>(`/tenants/${tenant}/usage`))
  return (
    <>
      <Failure of={usage.failure} />
      <MissingNodes nodes={usage.value?.missing.length ? usage.value.missing : undefined} />
      {usage.value?.alarms.map(({ node, name, severity, message }) => (
        <p key={`${node} ${name}`} class={`notice ${severity === 'critical' ? 'bad' : 'warn'}`}>
          {api.tenant === tenant ? <AlarmText alarm={{ node, name, message }} closed={CLUSTER_SECTIONS} /> : message}
        </p>
      ))}
      {usage.value && <Table label="Usage" entries={usage.value.quotas} keyOf={({ name }) => name} columns={COLUMNS} />}
    </>
  )
}
