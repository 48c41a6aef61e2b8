// SPDX-License-Identifier: Apache-2.0
// Lists archives with their size, upload backlog and latest snapshot.

import type { AdminApi } from '../../api/admin-api.ts'
import type { Archive, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount, formatSince } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { type Column, Table } from '../../component/table.tsx'

const ago = (time: string | undefined): string => (time === undefined ? 'none' : `${formatSince(time)} ago`)

const COLUMNS: readonly Column<Archive>[] = [
  { title: 'Archive', render: ({ name }) => name },
  { title: 'Location', isWide: true, render: ({ type = '', place = '' }) => `${type} ${place}` },
  { title: 'State', render: ({ state }) => (state === 'ok' ? state : <span class="bad">{state}</span>) },
  { title: 'Packs', kind: 'number', isWide: true, render: ({ packs }) => formatCount(packs) },
  { title: 'Size', kind: 'number', render: ({ bytes }) => formatBytes(bytes) },
  { title: 'Oldest message', kind: 'number', isWide: true, render: ({ oldestAt }) => ago(oldestAt) },
  {
    title: 'Backlog',
    kind: 'number',
    isWide: true,
    render: ({ waitingBytes, waitingSince }) =>
      waitingSince === undefined ? '' : `${formatBytes(waitingBytes)}, for ${formatSince(waitingSince)}`,
  },
  { title: 'Snapshot', kind: 'number', render: ({ snapshotAt }) => ago(snapshotAt) },
]

export function Archives({ api }: { readonly api: AdminApi }) {
  const { value, failure } = usePolled('archives', 5000, () => api.get<ListResponse<Archive>>('/archives'))
  return (
    <>
      <Failure of={failure} />
      <MissingNodes nodes={value?.meta?.missingNodes} />
      {value?.data
        .filter(({ error }) => error !== undefined)
        .map(({ name, error }) => (
          <p key={name} class="notice warn">
            {name}: {error}
          </p>
        ))}
      {value?.data.length === 0 && <p class="empty">No node has an [[archive]] table in its configuration.</p>}
      {value !== undefined && value.data.length > 0 && (
        <Table label="Archives" entries={value.data} keyOf={({ name }) => name} columns={COLUMNS} />
      )}
    </>
  )
}
