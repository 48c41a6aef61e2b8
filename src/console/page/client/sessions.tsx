// SPDX-License-Identifier: Apache-2.0
// Lists MQTT sessions, by default only the offline ones.

import { useListed } from '../../api/listed.ts'
import type { Session } from '../../api/types.ts'
import { formatSince, formatTime } from '../../part/format.ts'
import { List } from '../../part/list.tsx'
import { Choice, Search, searched } from '../../part/search.tsx'
import type { Column } from '../../part/table.tsx'
import { Title } from '../../part/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const PATH = ['sessions']
const COLUMNS: readonly Column<Session>[] = [
  {
    title: 'Client id',
    kind: 'name',
    show: ({ clientId }) => (
      <a href={linkTo(['clients', clientId])} title={clientId}>
        {clientId}
      </a>
    ),
  },
  {
    title: 'Offline for',
    show: ({ disconnectedAt }) => (disconnectedAt === undefined ? <span class="good">connected</span> : formatSince(disconnectedAt)),
  },
  {
    title: 'Expires',
    show: ({ expiresAt, connected, expiry }) =>
      expiresAt !== undefined ? formatTime(expiresAt) : connected && expiry === 0 ? 'on disconnect' : connected ? '' : 'never',
  },
  { title: 'Will message', isWide: true, show: ({ hasWill }) => (hasWill ? 'yes' : '') },
  { title: 'Node', kind: 'number', isWide: true, show: ({ node }) => node ?? '' },
]

export function SessionsPage({ api, place: { query } }: PageProps) {
  const filter = { connected: query.get('of') === 'all' ? undefined : false, clientId: searched(query, 'clientId', true) }
  const page = useListed<Session>(api, '/sessions', filter, query)
  return (
    <>
      <Title text="Sessions" note="Persistent sessions keep subscriptions and messages while clients are offline" />
      <Search path={PATH} place={query} by={[['clientId', 'Client id contains']]}>
        <Choice
          path={PATH}
          place={query}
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
        place={query}
      />
    </>
  )
}
