// SPDX-License-Identifier: Apache-2.0
// Lists the readers whose unread messages take the most disk space, each with the command that releases them.

import type { AdminApi } from '../../api/admin-api.ts'
import type { ListResponse, UnreadReader } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatBytes } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'

const SHOWN_MAX = 20
const COLUMNS: readonly Column<UnreadReader>[] = [
  { title: 'Unread messages of', kind: 'text', render: ({ name, tenant }) => (tenant === undefined ? name : `${name} (${tenant})`) },
  { title: 'Type', isWide: true, render: ({ kind }) => kind },
  { title: 'Filters', kind: 'text', isWide: true, render: ({ filters }) => filters.join(', ') },
  { title: 'Size', kind: 'number', render: ({ bytes }) => formatBytes(bytes) },
  { title: 'Publishers', render: ({ isRefusing }) => (isRefusing ? <span class="bad">refused</span> : 'accepted') },
  { title: 'Release with', kind: 'text', render: ({ command }) => <code>{command}</code> },
]

export function UnreadReaders({ api }: { readonly api: AdminApi }) {
  const { value, failure } = usePolled('unread', 10_000, () => api.get<ListResponse<UnreadReader>>('/unread'))
  const readers = value?.data.slice(0, SHOWN_MAX) ?? []
  return (
    <>
      <Failure of={failure} />
      {readers.length > 0 && (
        <Table
          label="Unread messages"
          entries={readers}
          keyOf={({ kind, name, command }) => `${kind} ${name} ${command}`}
          columns={COLUMNS}
        />
      )}
    </>
  )
}
