// SPDX-License-Identifier: Apache-2.0
// Lists MQTT sessions, by default only the offline ones.

import type { SessionBacklog } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatCappedCount, formatSince, formatTime } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const PATH = ['sessions']
const COLUMNS: readonly Column<SessionBacklog>[] = [
  {
    title: 'Client id',
    kind: 'name',
    render: ({ clientId }) => (
      <a href={linkTo(['clients', clientId])} title={clientId}>
        {clientId}
      </a>
    ),
  },
  {
    title: 'Backlog',
    kind: 'number',
    render: ({ waiting }) => (waiting === undefined ? '–' : formatCappedCount(waiting)),
  },
  {
    title: 'Offline for',
    render: ({ disconnectedAt }) => (disconnectedAt === undefined ? <span class="good">connected</span> : formatSince(disconnectedAt)),
  },
  {
    title: 'Expires',
    isWide: true,
    render: ({ expiresAt, connected, expiry }) =>
      expiresAt !== undefined ? formatTime(expiresAt) : connected && expiry === 0 ? 'on disconnect' : connected ? '' : 'never',
  },
  { title: 'Will message', isWide: true, render: ({ hasWill }) => (hasWill ? 'yes' : '') },
  { title: 'Node', kind: 'number', isWide: true, render: ({ node }) => node ?? '' },
]

export function SessionsPage({ api, route: { query } }: PageProps) {
  const filter = { connected: query.get('of') === 'all' ? undefined : false, clientId: searchTextOf(query, 'clientId', true) }
  const page = usePagedList<SessionBacklog>(api, '/session-backlogs', filter, query)
  return (
    <>
      <Title text="Sessions" note="Persistent sessions keep subscriptions and messages while clients are offline" />
      <Search path={PATH} params={query} by={[['clientId', 'Client id contains']]}>
        <FilterSelect
          path={PATH}
          params={query}
          name="of"
          label="Which sessions"
          options={[
            ['away', 'Offline'],
            ['all', 'All'],
          ]}
        />
      </Search>
      <List
        label="Sessions"
        page={page}
        keyOf={({ clientId }) => clientId}
        columns={COLUMNS}
        empty={query.get('of') === 'all' ? 'There are no sessions.' : 'There are no offline sessions.'}
        path={PATH}
        params={query}
      />
    </>
  )
}
