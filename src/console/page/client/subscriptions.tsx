// SPDX-License-Identifier: Apache-2.0
// Lists subscriptions, searchable by client, filter or matching topic.

import type { Subscription } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { List } from '../../component/list.tsx'
import { Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const PATH = ['subscriptions']
const COLUMNS: readonly Column<Subscription>[] = [
  { title: 'Filter', kind: 'name', render: ({ filter }) => <code title={filter}>{filter}</code> },
  {
    title: 'Client id',
    kind: 'name',
    render: ({ clientId }) => (
      <a href={linkTo(['clients', clientId])} title={clientId}>
        {clientId}
      </a>
    ),
  },
  { title: 'QoS', kind: 'number', render: ({ qos }) => qos },
  { title: 'Options', isWide: true, render: (subscription) => optionsOf(subscription) },
  { title: 'Client', isWide: true, render: ({ node }) => (node === undefined ? <span class="muted">offline</span> : `node ${node}`) },
]

export function optionsOf({ shareGroup, noLocal, retainAsPublished, exclusive, replay }: Subscription): string {
  const options = [
    shareGroup !== undefined && 'shared',
    noLocal && 'no local',
    retainAsPublished && 'retain as published',
    exclusive && 'exclusive',
    replay && 'replay',
  ]
  return options.filter((option) => option !== false).join(', ')
}

export function SubscriptionsPage({ api, route: { query } }: PageProps) {
  const filter = {
    topic: searchTextOf(query, 'topic', true),
    clientId: searchTextOf(query, 'clientId'),
    filter: searchTextOf(query, 'filter'),
  }
  const page = usePagedList<Subscription>(api, '/subscriptions', filter, query)
  return (
    <>
      <Title text="Subscriptions" />
      <Search
        path={PATH}
        params={query}
        by={[
          ['topic', 'Matches topic'],
          ['clientId', 'Client id is'],
          ['filter', 'Filter is'],
        ]}
      />
      <List
        label="Subscriptions"
        page={page}
        keyOf={({ clientId, filter: of }) => `${clientId}\0${of}`}
        columns={COLUMNS}
        empty={query.has('text') ? 'No matching subscriptions.' : 'There are no subscriptions.'}
        path={PATH}
        params={query}
      />
    </>
  )
}
