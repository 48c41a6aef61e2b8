// SPDX-License-Identifier: Apache-2.0
// Lists retained messages and lets operators remove them.
import { segmentOf } from '../../api/admin-api.ts'
import type { RetainedMessage } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { formatBytes, formatCount, formatSince } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { PAYLOAD_ENCODINGS, PayloadLine } from '../../component/payload.tsx'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { filterOf, TopicLink } from './topic-link.tsx'

const PATH = ['retained']
const COLUMNS: readonly Column<RetainedMessage>[] = [
  { title: 'Topic', kind: 'name', render: ({ topic }) => <TopicLink topic={topic} /> },
  { title: 'Payload', kind: 'text', render: (message) => <PayloadLine of={message} /> },
  { title: 'Size', kind: 'number', isWide: true, render: ({ payloadBytes }) => formatBytes(payloadBytes) },
  { title: 'Age', isWide: true, render: ({ storedAt }) => formatSince(storedAt) },
]

export function RetainedPage({ api, role, route: { query } }: PageProps) {
  const filter = { topic: filterOf(searchTextOf(query, 'topic', true)), payload: query.get('payload') ?? undefined }
  const page = usePagedList<RetainedMessage>(api, '/retained', filter, query)
  const actions = useActionRunner(() => page.refresh())
  const remove: Column<RetainedMessage> = {
    title: '',
    render: ({ topic }) => (
      <ConfirmedButton
        text="Remove"
        question={`Remove the retained message of ${topic}?`}
        explanation="New subscribers get nothing until the next one is published. Current subscribers receive an empty message."
        api={api}
        actions={actions}
        change={['DELETE', `/retained/${segmentOf(topic)}`]}
        notice={`The retained message of ${topic} was removed.`}
      />
    ),
  }
  return (
    <>
      <Title text="Retained messages" note={page.value?.meta.total !== undefined && `${formatCount(page.value.meta.total)} in total`} />
      <Search path={PATH} params={query} by={[['topic', 'Topic or filter']]} placeholder="plant, or plant/+/state">
        <FilterSelect path={PATH} params={query} name="payload" label="Payloads" options={PAYLOAD_ENCODINGS} />
      </Search>
      <Outcome of={actions} />
      <List
        label="Retained messages"
        page={page}
        keyOf={({ topic }) => topic}
        columns={hasRole(role, 'operator') ? [...COLUMNS, remove] : COLUMNS}
        empty={query.has('text') ? 'No matching retained messages.' : 'There are no retained messages.'}
        path={PATH}
        params={query}
      />
    </>
  )
}
