// SPDX-License-Identifier: Apache-2.0
// Lists shared subscriptions with their members and backlog.

import type { SharedSubscription } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatCappedCount, formatCount } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const PATH = ['shared-groups']
const COLUMNS: readonly Column<SharedSubscription>[] = [
  { title: 'Group', render: ({ group }) => <code>{group}</code> },
  { title: 'Filter', kind: 'name', render: ({ filter }) => <code title={filter}>{filter}</code> },
  {
    title: 'Members',
    kind: 'number',
    render: ({ name, members: { connected, away } }) => (
      <a href={linkTo(['subscriptions'], new URLSearchParams({ by: 'filter', text: name }))}>
        {formatCount(connected)}
        {away > 0 && ` and ${formatCount(away)} offline`}
      </a>
    ),
  },
  { title: 'Unacknowledged', kind: 'number', isWide: true, render: ({ inFlight }) => formatCount(inFlight) },
  {
    title: 'Backlog',
    kind: 'number',
    render: ({ waiting }) => <span class={waiting.messages > 0 ? 'warn' : ''}>{formatCappedCount(waiting)}</span>,
  },
]

export function SharedSubscriptionsPage({ api, route: { query } }: PageProps) {
  const page = usePagedList<SharedSubscription>(api, '/shared-groups', {}, query)
  return (
    <>
      <Title text="Shared subscriptions" note="Each message goes to one member. The backlog has not been dispatched yet" />
      <List
        label="Shared subscriptions"
        page={page}
        keyOf={({ name }) => name}
        columns={COLUMNS}
        empty="No client has subscribed to $share/GROUP/FILTER."
        path={PATH}
        params={query}
      />
    </>
  )
}
