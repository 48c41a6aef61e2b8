// SPDX-License-Identifier: Apache-2.0
// Lists pending delayed messages and lets operators cancel them.

import type { DelayedMessage } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { formatBytes, formatCount, formatTime, formatUntil } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { TopicLink } from './topic-link.tsx'

const PATH = ['delayed']
const COLUMNS: readonly Column<DelayedMessage>[] = [
  { title: 'Topic', kind: 'name', render: ({ topic }) => <TopicLink topic={topic} /> },
  { title: 'Due', render: ({ dueAt }) => <span title={formatTime(dueAt)}>in {formatUntil(dueAt)}</span> },
  { title: 'From', isWide: true, render: ({ clientId }) => <a href={linkTo(['clients', clientId])}>{clientId}</a> },
  { title: 'Size', kind: 'number', isWide: true, render: ({ bytes }) => formatBytes(bytes) },
  { title: 'QoS', kind: 'number', isWide: true, render: ({ qos }) => qos },
]

export function DelayedPage({ api, role, route: { query } }: PageProps) {
  const page = usePagedList<DelayedMessage>(api, '/delayed', {}, query)
  const actions = useActionRunner(() => page.refresh())
  const cancel: Column<DelayedMessage> = {
    title: '',
    render: ({ id, topic }) => (
      <ConfirmedButton
        text="Cancel"
        choices={['Keep', 'Delete message']}
        question={`Delete the delayed message to ${topic}?`}
        explanation="It will not be published."
        api={api}
        actions={actions}
        change={['DELETE', `/delayed/${id}`]}
        notice={`The message to ${topic} will not be published.`}
      />
    ),
  }
  return (
    <>
      <Title text="Delayed messages" note={page.value?.meta.total !== undefined && `${formatCount(page.value.meta.total)} pending`} />
      <Outcome of={actions} />
      <List
        label="Delayed messages"
        page={page}
        keyOf={({ id }) => id}
        columns={hasRole(role, 'operator') ? [...COLUMNS, cancel] : COLUMNS}
        empty="There are no delayed messages. Publish to $delayed/SECONDS/TOPIC to schedule one."
        path={PATH}
        params={query}
      />
    </>
  )
}
