// SPDX-License-Identifier: Apache-2.0
// Lists retained messages and lets operators remove them.
import { segmentOf } from '../../api/admin-api.ts'
import { useListed } from '../../api/listed.ts'
import type { RetainedMessage } from '../../api/types.ts'
import { useActing } from '../../part/act.ts'
import { ConfirmedButton } from '../../part/confirmed-button.tsx'
import { formatBytes, formatCount, formatSince } from '../../part/format.ts'
import { List } from '../../part/list.tsx'
import { PAYLOAD_FORMS, PayloadLine } from '../../part/payload.tsx'
import { Choice, Search, searched } from '../../part/search.tsx'
import type { Column } from '../../part/table.tsx'
import { Outcome, Title } from '../../part/title.tsx'
import { may, type PageProps } from '../page.ts'
import { filterOf, TopicLink } from './topics.tsx'

const PATH = ['retained']
const COLUMNS: readonly Column<RetainedMessage>[] = [
  { title: 'Topic', kind: 'name', show: ({ topic }) => <TopicLink topic={topic} /> },
  { title: 'Payload', kind: 'name', show: (message) => <PayloadLine of={message} /> },
  { title: 'Size', kind: 'number', isWide: true, show: ({ payloadBytes }) => formatBytes(payloadBytes) },
  { title: 'Age', isWide: true, show: ({ storedAt }) => formatSince(storedAt) },
]

export function RetainedPage({ api, role, place: { query } }: PageProps) {
  const filter = { topic: filterOf(searched(query, 'topic', true)), payload: query.get('payload') ?? undefined }
  const page = useListed<RetainedMessage>(api, '/retained', filter, query)
  const acting = useActing(() => page.askNow())
  const remove: Column<RetainedMessage> = {
    title: '',
    show: ({ topic }) => (
      <ConfirmedButton
        text="Remove"
        question={`Remove the retained message of ${topic}?`}
        explanation="New subscribers get nothing until the next one is published. Current subscribers receive an empty message."
        onConfirmed={() =>
          void acting.act(() => api.remove(`/retained/${segmentOf(topic)}`), `The retained message of ${topic} was removed.`)
        }
      />
    ),
  }
  return (
    <>
      <Title text="Retained messages" note={page.value?.meta.total !== undefined && `${formatCount(page.value.meta.total)} in total`} />
      <Search path={PATH} place={query} by={[['topic', 'Topic or filter']]} placeholder="plant, or plant/+/state">
        <Choice path={PATH} place={query} name="payload" label="Payloads" options={PAYLOAD_FORMS} />
      </Search>
      <Outcome of={acting} />
      <List
        label="Retained messages"
        page={page}
        keyOf={({ topic }) => topic}
        columns={may(role, 'operator') ? [...COLUMNS, remove] : COLUMNS}
        empty={query.has('text') ? 'No matching retained messages.' : 'There are no retained messages.'}
        path={PATH}
        place={query}
      />
    </>
  )
}
