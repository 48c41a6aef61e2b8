// SPDX-License-Identifier: Apache-2.0
// The Audit page: who changed what, newest first.

import type { AuditEntry } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatCount, formatTime } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import { hasRole, type PageProps } from '../page.ts'

const PATH = ['audit']
const COLUMNS: readonly Column<AuditEntry>[] = [
  { title: 'Time', render: ({ time }) => <span title={time}>{formatTime(time)}</span> },
  { title: 'Actor', render: ({ actor, login, tenant }) => <span title={`login: ${login}, tenant: ${tenant}`}>{actor || '–'}</span> },
  { title: 'Address', isWide: true, render: ({ address }) => <span>{address}</span> },
  { title: 'Node', kind: 'number', isWide: true, render: ({ node }) => node },
  { title: 'Action', kind: 'text', render: (entry) => <Action entry={entry} /> },
  { title: 'Target', kind: 'text', render: ({ action, target }) => namesIn(action, target) },
  {
    title: 'Outcome',
    render: ({ outcome, count }) => (
      <span class={outcome === 'done' ? 'good' : undefined}>
        {outcome}
        {count !== undefined && ` × ${formatCount(count)}`}
      </span>
    ),
  },
]

const Action = ({ entry: { summary, api, action, target, parameters, before, after } }: { readonly entry: AuditEntry }) => (
  <details>
    <summary>{summary}</summary>
    <pre>{JSON.stringify({ api, action, target, parameters, before, after }, undefined, 2)}</pre>
  </details>
)

/** The target without the fixed beginning and end of its route: 'orders' for '/amqp/queues/orders/messages'. */
function namesIn(action: string, target: string): string {
  const [, start, end = ''] = /^[A-Z]+ (\/[^{]*?)(?:\/\{.*\}(.*))?$/.exec(action) ?? []
  return start !== undefined && target.startsWith(start) && target.endsWith(end)
    ? target.slice(start.length + 1, target.length - end.length)
    : target
}

export function AuditPage(props: PageProps) {
  return (
    <>
      <Title text="Audit" note="Changes, logins, refusals and reads of payloads, on all nodes" />
      {hasRole(props.role, 'admin') ? <Entries {...props} /> : <p class="empty">Viewing the audit log requires the admin role.</p>}
    </>
  )
}

function Entries({ api, route: { query } }: PageProps) {
  const outcome = query.get('outcome') ?? 'all'
  const filter = {
    target: searchTextOf(query, 'target', true),
    actor: searchTextOf(query, 'actor'),
    summary: searchTextOf(query, 'summary'),
    action: searchTextOf(query, 'action'),
    outcome: outcome === 'all' ? undefined : outcome,
  }
  const page = usePagedList<AuditEntry>(api, '/audit', filter, query)
  return (
    <>
      <Search
        path={PATH}
        params={query}
        by={[
          ['target', 'Target contains'],
          ['actor', 'Actor is'],
          ['summary', 'Action contains'],
          ['action', 'Route contains'],
        ]}
      >
        <FilterSelect
          path={PATH}
          params={query}
          name="outcome"
          label="Outcome"
          options={[
            ['all', 'All outcomes'],
            ['done', 'Done'],
            ['unknown', 'Unknown'],
            ['not-permitted', 'Not permitted'],
            ['not-authenticated', 'Not authenticated'],
          ]}
        />
      </Search>
      <List
        label="Audit entries"
        page={page}
        keyOf={({ id }) => id}
        columns={COLUMNS}
        empty={
          page.value?.meta.next === undefined ? 'There are no such entries.' : 'No match so far. The next page searches older entries.'
        }
        path={PATH}
        params={query}
      />
    </>
  )
}
