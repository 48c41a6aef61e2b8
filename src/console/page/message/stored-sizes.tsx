// SPDX-License-Identifier: Apache-2.0
// What takes the space: the stored size of a topic filter, and the largest topics, backlogs and readers.
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { TopicSizes } from '../../api/types.ts'
import { type Polled, usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount, formatTime } from '../../component/format.ts'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { UnreadReaders } from '../cluster/unread.tsx'
import { BACKLOG_KINDS, LargestBacklogs } from '../overview/backlogs.tsx'
import type { PageProps } from '../page.ts'
import { filterOf, TopicLink } from './topic-link.tsx'

const ROWS_MAX = 20

const about = ({ isEstimate }: { readonly isEstimate: boolean }): string => (isEstimate ? 'about ' : '')

const COLUMNS: readonly Column<TopicSizes['data'][number]>[] = [
  { title: 'Largest topics', kind: 'name', render: ({ topic }) => <TopicLink topic={topic} /> },
  { title: 'Messages', kind: 'number', render: (topic) => about(topic) + formatCount(topic.messages) },
  { title: 'Size', kind: 'number', render: (topic) => about(topic) + formatBytes(topic.bytes) },
]

/** Without a filter, measures all topics. */
export function useTopicSizes(api: AdminApi, filter: string | undefined): Polled<TopicSizes> {
  const path = `/topic-sizes${queryOf({ filter, limit: ROWS_MAX })}`
  return usePolled(path, 5000, () => api.get<TopicSizes>(path))
}

export function totalText({ meta }: TopicSizes): string {
  const counted = (count: number, noun: string): string => `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`
  const total = `${about(meta)}${formatBytes(meta.bytes)} in ${counted(meta.messages, 'message')} of ${counted(meta.topics, 'topic')}`
  return meta.isComplete ? total : `Measuring: ${total} so far`
}

export function StoredSizes({ api, route: { path, query } }: PageProps) {
  const { value, failure } = useTopicSizes(api, filterOf(searchTextOf(query, 'topic', true)))
  return (
    <>
      <Search path={path} params={query} by={[['topic', 'Topic or filter']]} placeholder="camera, or plant/+/state" />
      <Failure of={failure} />
      {value === undefined && failure === undefined && <p class="empty">Measuring …</p>}
      {value && (
        <p>
          <b>{totalText(value)}</b> <span class="muted">One copy before compression, as of {formatTime(value.meta.measuredAt)}</span>
        </p>
      )}
      {value && value.data.length > 0 && (
        <Table label="Largest topics" entries={value.data} keyOf={({ topic }) => topic} columns={COLUMNS} />
      )}
      <div class="title">
        <h2>All queues and readers</h2>
        <div class="actions">
          <FilterSelect path={path} params={query} name="kind" label="Type of backlog" options={[['', 'All types'], ...BACKLOG_KINDS]} />
        </div>
      </div>
      <LargestBacklogs api={api} limit={ROWS_MAX} kind={query.get('kind') ?? undefined} empty="There is no backlog." />
      <UnreadReaders api={api} />
    </>
  )
}
