// SPDX-License-Identifier: Apache-2.0
// The settings and limits that apply to a topic, each with its source.
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { TopicExplanation } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatDuration } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { linkTo } from '../route.ts'

type Limit = TopicExplanation['limits'][number]

export const EXPLANATION_TAB = ['retention', 'Retention and storage'] as const

const REMOVALS: Readonly<Record<Limit['removes'], string>> = {
  messages: 'Deletes messages',
  'local-copies': 'Deletes local copies',
  'consumed-messages': 'Deletes consumed messages',
  nothing: 'Refuses new messages',
  deliveries: 'Skips deliveries',
}

const LIMIT_COLUMNS: readonly Column<Limit>[] = [
  { title: 'Limit', render: ({ name }) => name },
  { title: 'Value', render: ({ value }) => value },
  { title: 'Effect', render: ({ removes }) => REMOVALS[removes] },
  {
    title: 'Source',
    kind: 'text',
    render: ({ source, heldBy }) => (
      <>
        {source} {heldBy !== undefined && <a href={linkTo(['changes'])}>held until confirmed</a>}
      </>
    ),
  },
]

const SETTING_COLUMNS: readonly Column<TopicExplanation['settings'][number]>[] = [
  { title: 'Setting', render: ({ name }) => <code>{name}</code> },
  { title: 'Value', render: ({ value }) => value },
  { title: 'Source', kind: 'text', render: ({ source }) => source },
]

function Lifetime({ limit, ms, isEstimate, limits }: NonNullable<TopicExplanation['lifetime']> & Pick<TopicExplanation, 'limits'>) {
  const messages = limits.find(({ name }) => name === limit)?.removes === 'consumed-messages' ? 'consumed messages' : 'messages'
  const duration = formatDuration(ms / 1000)
  return (
    <p class="notice warn">
      {isEstimate
        ? `At the recent write rate, the limit “${limit}” will delete ${messages} after about ${duration}.`
        : `The limit “${limit}” is reached, and deletes ${messages} after about ${duration}.`}
    </p>
  )
}

export function TopicExplanationTables({ api, topic }: { readonly api: AdminApi; readonly topic: string }) {
  const path = `/topics/${segmentOf(topic)}/explain`
  const { value, failure } = usePolled(path, 5000, () => api.get<TopicExplanation>(path))
  return (
    <>
      <Failure of={failure} />
      {value?.lifetime && <Lifetime {...value.lifetime} limits={value.limits} />}
      {value && <Table label="Limits" entries={value.limits} keyOf={({ name }) => name} columns={LIMIT_COLUMNS} />}
      {value && <Table label="Effective settings" entries={value.settings} keyOf={({ name }) => name} columns={SETTING_COLUMNS} />}
      <p>
        <a href={linkTo(['topics'], new URLSearchParams({ show: 'settings' }))}>Edit the entries for topic filters</a>
      </p>
    </>
  )
}
