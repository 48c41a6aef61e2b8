// SPDX-License-Identifier: Apache-2.0
// Lists each node's message logs with their size and corrupt ranges.

import type { AdminApi } from '../../api/admin-api.ts'
import type { ListResponse, Log } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { UnreadReaders } from './unread.tsx'

const SHOWN_MAX = 300
const COLUMNS: readonly Column<Log>[] = [
  { title: 'Group', render: ({ group }) => group ?? '–' },
  { title: 'Log', isWide: true, render: ({ log }) => log },
  { title: 'Node', render: ({ node }) => node },
  { title: 'Storage', render: ({ storage }) => storage },
  { title: 'Topics', kind: 'number', isWide: true, render: ({ topic, topics }) => topic ?? formatCount(topics) },
  {
    title: 'Offsets',
    kind: 'number',
    isWide: true,
    render: ({ firstOffset, endOffset }) => `${formatCount(firstOffset)} – ${formatCount(endOffset)}`,
  },
  { title: 'Size', kind: 'number', render: ({ bytes }) => formatBytes(bytes) },
  { title: 'Index', kind: 'number', isWide: true, render: ({ indexBytes }) => (indexBytes === undefined ? '–' : formatBytes(indexBytes)) },
  {
    title: 'Corrupt',
    kind: 'number',
    render: ({ damaged: corrupt }) =>
      corrupt.length === 0 ? '' : <span class="bad">{formatCount(corrupt.reduce((sum, { from, to }) => sum + to - from, 0))}</span>,
  },
]

export function Logs({ api }: { readonly api: AdminApi }) {
  const { value, failure } = usePolled('logs', 5000, () => api.get<ListResponse<Log>>('/logs'))
  const logs = [...(value?.data ?? [])].sort((a, b) => b.damaged.length - a.damaged.length || a.log - b.log || a.node - b.node)
  return (
    <>
      <UnreadReaders api={api} />
      <Failure of={failure} />
      <MissingNodes nodes={value?.meta?.missingNodes} />
      {logs.length > 0 && (
        <Table label="Logs" entries={logs.slice(0, SHOWN_MAX)} keyOf={({ log, node }) => `${log} ${node}`} columns={COLUMNS} />
      )}
      {logs.length > SHOWN_MAX && (
        <p class="muted">
          The first {SHOWN_MAX} of {formatCount(logs.length)}.
        </p>
      )}
    </>
  )
}
