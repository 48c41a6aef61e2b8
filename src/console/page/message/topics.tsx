// SPDX-License-Identifier: Apache-2.0
// The Topics page, with tabs for the topic tree, busiest topics, stored sizes and topic settings.
import { useState } from 'preact/hooks'
import { queryOf } from '../../api/admin-api.ts'
import type { ListResponse, TopicMetrics } from '../../api/types.ts'
import { DialogForm, Field } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatRate } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Tabs, Title, tabIn } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { StoredSizes } from './stored-sizes.tsx'
import { TopicLink } from './topic-link.tsx'
import { TopicSettingsList } from './topic-settings.tsx'
import { TopicTree } from './topic-tree.tsx'

const TABS = [
  ['tree', 'Tree'],
  ['busiest', 'Busiest now'],
  ['sizes', 'Largest'],
  ['settings', 'Settings'],
] as const

export function TopicsPage(props: PageProps) {
  const { query } = props.route
  const tab = tabIn(query, TABS)
  return (
    <>
      <Title text="Topics">
        <DialogForm
          text="Open a topic"
          submitLabel="Open"
          onSend={async (fields) => {
            location.hash = linkTo(['topics', String(fields.get('topic')).trim()])
          }}
        >
          <Field name="topic" label="Topic" placeholder="plant/line1" isRequired />
        </DialogForm>
      </Title>
      <Tabs path={['topics']} params={query} tabs={TABS} />
      {tab === 'busiest' ? (
        <Busiest {...props} />
      ) : tab === 'sizes' ? (
        <StoredSizes {...props} />
      ) : tab === 'settings' ? (
        <TopicSettingsList {...props} />
      ) : (
        <TopicTree {...props} />
      )}
    </>
  )
}

const TRAFFIC_COLUMNS: readonly Column<TopicMetrics>[] = [
  { title: 'Topic', kind: 'name', render: ({ topic }) => <TopicLink topic={topic} /> },
  { title: 'Messages /s', kind: 'number', render: ({ messages }) => formatRate(messages.receivedRate) },
  { title: 'Data /s', kind: 'number', render: ({ bytes }) => formatBytes(bytes.receivedRate) },
]
const SECONDS = 3
const SHOWN_MAX = 50

/** Measures only on request, because the broker inspects every message during a measurement. */
function Busiest({ api }: PageProps) {
  const [found, setFound] = useState<ListResponse<TopicMetrics>>()
  const [failure, setFailure] = useState<Error>()
  const [isBusy, setBusy] = useState(false)
  const measure = async (): Promise<void> => {
    setBusy(true)
    setFailure(undefined)
    try {
      setFound(await api.get<ListResponse<TopicMetrics>>(`/topic-metrics${queryOf({ seconds: SECONDS, limit: SHOWN_MAX })}`))
    } catch (problem) {
      setFailure(problem as Error)
    }
    setBusy(false)
  }
  return (
    <>
      <div class="line">
        <button type="button" class="main" disabled={isBusy} onClick={() => void measure()}>
          {isBusy ? 'Measuring …' : `Measure for ${SECONDS} seconds`}
        </button>
        <span class="muted">Counts all messages, including QoS 0.</span>
      </div>
      <Failure of={failure} />
      <MissingNodes nodes={found?.meta?.missingNodes} />
      {found && found.data.length > 0 && (
        <Table label="Busiest topics" entries={found.data} keyOf={({ topic }) => topic} columns={TRAFFIC_COLUMNS} />
      )}
      {found?.data.length === 0 && <p class="empty">Nothing was published in these {SECONDS} seconds.</p>}
    </>
  )
}
