// SPDX-License-Identifier: Apache-2.0
// Lists shared subscriptions with their members and backlog.

import { useListed } from '../../api/listed.ts'
import type { SharedGroup } from '../../api/types.ts'
import { formatCount, formatWaiting } from '../../part/format.ts'
import { List } from '../../part/list.tsx'
import type { Column } from '../../part/table.tsx'
import { Title } from '../../part/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const PATH = ['shared-groups']
const COLUMNS: readonly Column<SharedGroup>[] = [
  { title: 'Group', show: ({ group }) => <code>{group}</code> },
  { title: 'Filter', kind: 'name', show: ({ filter }) => <code title={filter}>{filter}</code> },
  {
    title: 'Members',
    kind: 'number',
    show: ({ name, members: { connected, away } }) => (
      <a href={linkTo(['subscriptions'], new URLSearchParams({ by: 'filter', text: name }))}>
        {formatCount(connected)}
        {away > 0 && ` and ${formatCount(away)} offline`}
      </a>
    ),
  },
  { title: 'Unacknowledged', kind: 'number', isWide: true, show: ({ inFlight }) => formatCount(inFlight) },
  {
    title: 'Backlog',
    kind: 'number',
    show: ({ waiting }) => <span class={waiting.messages > 0 ? 'warn' : ''}>{formatWaiting(waiting)}</span>,
  },
]

export function SharedGroupsPage({ api, place: { query } }: PageProps) {
  const page = useListed<SharedGroup>(api, '/shared-groups', {}, query)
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
        place={query}
      />
    </>
  )
}
