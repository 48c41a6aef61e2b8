// SPDX-License-Identifier: Apache-2.0
// Lists pending delayed messages and lets operators cancel them.

import { useListed } from '../../api/listed.ts'
import type { DelayedMessage } from '../../api/types.ts'
import { useActing } from '../../part/act.ts'
import { ConfirmedButton } from '../../part/confirmed-button.tsx'
import { formatBytes, formatCount, formatTime, formatUntil } from '../../part/format.ts'
import { List } from '../../part/list.tsx'
import type { Column } from '../../part/table.tsx'
import { Outcome, Title } from '../../part/title.tsx'
import { may, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { TopicLink } from './topics.tsx'

const PATH = ['delayed']
const COLUMNS: readonly Column<DelayedMessage>[] = [
  { title: 'Topic', kind: 'name', show: ({ topic }) => <TopicLink topic={topic} /> },
  { title: 'Due', show: ({ dueAt }) => <span title={formatTime(dueAt)}>in {formatUntil(dueAt)}</span> },
  { title: 'From', isWide: true, show: ({ clientId }) => <a href={linkTo(['clients', clientId])}>{clientId}</a> },
  { title: 'Size', kind: 'number', isWide: true, show: ({ bytes }) => formatBytes(bytes) },
  { title: 'QoS', kind: 'number', isWide: true, show: ({ qos }) => qos },
]

export function DelayedPage({ api, role, place: { query } }: PageProps) {
  const page = useListed<DelayedMessage>(api, '/delayed', {}, query)
  const acting = useActing(() => page.askNow())
  const cancel: Column<DelayedMessage> = {
    title: '',
    show: ({ id, topic }) => (
      <ConfirmedButton
        text="Cancel"
        question={`Cancel the message to ${topic}?`}
        explanation="It will not be published."
        onConfirmed={() => void acting.act(() => api.remove(`/delayed/${id}`), `The message to ${topic} will not be published.`)}
      />
    ),
  }
  return (
    <>
      <Title text="Delayed messages" note={page.value?.meta.total !== undefined && `${formatCount(page.value.meta.total)} pending`} />
      <Outcome of={acting} />
      <List
        label="Delayed messages"
        page={page}
        keyOf={({ id }) => id}
        columns={may(role, 'operator') ? [...COLUMNS, cancel] : COLUMNS}
        empty="There are no delayed messages. Publish to $delayed/SECONDS/TOPIC to schedule one."
        path={PATH}
        place={query}
      />
    </>
  )
}
