// SPDX-License-Identifier: Apache-2.0
// Lists shared subscriptions with their members and backlog, and charts or deletes one.

import { segmentOf } from '../../api/admin-api.ts'
import type { SharedSubscription } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { formatCappedCount, formatCount } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { BacklogCharts } from '../overview/backlog-charts.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const PATH = ['shared-groups']
const membersLink = (name: string): string => linkTo(['subscriptions'], new URLSearchParams({ by: 'filter', text: name }))
const COLUMNS: readonly Column<SharedSubscription>[] = [
  { title: 'Group', render: ({ name, group }) => <a href={linkTo([...PATH, name])}>{group}</a> },
  { title: 'Filter', kind: 'name', render: ({ filter }) => <code title={filter}>{filter}</code> },
  {
    title: 'Members',
    kind: 'number',
    render: ({ name, members: { connected, away } }) => (
      <a href={membersLink(name)}>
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

export function SharedSubscriptionPage({ api, role, route, name }: PageProps & { readonly name: string }) {
  const actions = useActionRunner(() => {})
  return (
    <>
      <p class="way">
        <a href={linkTo(PATH)}>Shared subscriptions</a>
      </p>
      <Title text={name} note="Waiting and unacknowledged messages">
        <a class="button" href={membersLink(name)}>
          Members
        </a>
        {hasRole(role, 'operator') && (
          <ConfirmedButton
            text="Delete"
            question={`Delete ${name}?`}
            explanation="Its backlog will be discarded, and its members unsubscribed and disconnected."
            api={api}
            actions={actions}
            change={['DELETE', `/shared-groups/${segmentOf(name)}`]}
            notice="The shared subscription was deleted."
          />
        )}
      </Title>
      <Outcome of={actions} />
      <BacklogCharts api={api} route={route} kind="shared-subscription" name={name} />
    </>
  )
}
