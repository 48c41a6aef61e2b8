// SPDX-License-Identifier: Apache-2.0
// Detail page of a Kafka topic: partitions, messages, consumer groups and settings.

import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { KafkaPartition, KafkaTopic, KafkaTopicSetting, PageResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Tabs, Title, tabIn } from '../../component/title.tsx'
import { DeleteButton, ResourceForm } from '../../resource/resource-form.tsx'
import { type Editor, useEditor } from '../../resource/use-editor.ts'
import { PlacementLink } from '../cluster/placement.tsx'
import { MessagesDownload } from '../message/downloads.tsx'
import { MessageBrowser } from '../message/message-browser.tsx'
import { KafkaTestMessage } from '../message/test-message.tsx'
import { EXPLANATION_TAB, TopicExplanationTables } from '../message/topic-explanation.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { KafkaGroupList } from './kafka-groups.tsx'
import { CONFIGS, isInMemory } from './kafka-settings.tsx'

const POLL_INTERVAL_MS = 5_000
const TABS = [
  ['partitions', 'Partitions'],
  ['messages', 'Messages'],
  ['groups', 'Groups'],
  ['settings', 'Settings'],
  EXPLANATION_TAB,
] as const

const PARTITION_COLUMNS: readonly Column<KafkaPartition>[] = [
  { title: 'Partition', render: ({ partition }) => partition },
  {
    title: 'Leader',
    render: ({ leader, replicas }) =>
      leader !== undefined ? (
        `node ${leader}`
      ) : replicas.length > 0 ? (
        <span class="bad">none</span>
      ) : (
        <span class="muted">not used yet</span>
      ),
  },
  { title: 'Replicas', isWide: true, render: ({ replicas }) => replicas.join(', ') },
  { title: 'First offset', kind: 'number', isWide: true, render: ({ firstOffset }) => formatCount(firstOffset) },
  { title: 'End offset', kind: 'number', render: ({ endOffset }) => formatCount(endOffset) },
]
const SIZE_COLUMN: Column<KafkaPartition> = { title: 'Size', kind: 'number', render: ({ bytes = 0 }) => formatBytes(bytes) }

const SETTING_COLUMNS: readonly Column<KafkaTopicSetting>[] = [
  { title: 'Setting', render: ({ name }) => <code>{name}</code> },
  { title: 'Value', render: ({ value, isSet }) => (isSet ? <b>{value}</b> : <span class="muted">{value}</span>) },
  {
    title: 'Effect',
    kind: 'text',
    render: ({ effect }) => effect ?? <span class="muted">None. Stored for compatibility with Kafka tools.</span>,
  },
]

const pathOf = (name: string): string => `/kafka/topics/${segmentOf(name)}`

export function KafkaTopicPage({ api, role, route, name }: PageProps & { readonly name: string }) {
  const polled = usePolled(`kafka topic ${name}`, POLL_INTERVAL_MS, async () => (await api.find<KafkaTopic>(pathOf(name))) ?? null)
  const editor = useEditor({ api, role }, polled.refresh)
  const { actions } = editor
  const topic = polled.value
  const isView = topic?.filter !== undefined
  // Searches, downloads and placement concern stored logs.
  const isStored = !isInMemory(topic?.settings ?? {})
  const tabs = TABS.filter(([tab]) => (isView ? tab !== 'settings' && tab !== 'retention' : isStored || tab !== 'messages'))
  const tab = tabIn(route.query, tabs)
  return (
    <>
      <p class="way">
        <a href={linkTo(['kafka-topics'])}>Kafka topics</a>
      </p>
      <Title text={name} note={topic && noteOf(topic)}>
        {topic && isStored && api.tenant === undefined && <PlacementLink protocol="kafka" name={name} />}
        {topic && isStored && <MessagesDownload api={api} actions={actions} of={{ topic: topic.filter ?? name }} />}
        {topic && !isView && hasRole(role, 'operator') && <Actions editor={editor} topic={topic} />}
      </Title>
      <Outcome of={actions} />
      <Failure of={polled.failure} />
      {topic === null && <p class="empty">There is no Kafka topic with this name.</p>}
      {topic && (
        <>
          <Tabs path={['kafka-topics', name]} params={route.query} tabs={tabs} />
          {tab === 'partitions' && <Partitions api={api} topic={topic} />}
          {tab === 'settings' && <Settings api={api} topic={topic} />}
          {tab === 'retention' && <TopicExplanationTables api={api} topic={name} />}
          {tab === 'groups' && <KafkaGroupList api={api} route={route} topic={name} />}
          {tab === 'messages' && <MessageBrowser api={api} topic={topic.filter ?? name} route={route} />}
        </>
      )}
    </>
  )
}

const noteOf = ({ filter, model, settings, messages = 0, bytes = 0 }: KafkaTopic): string =>
  filter === undefined
    ? `${formatCount(messages)} messages, ${formatBytes(bytes)}${model === 'shared' ? ', in shared partitions' : ''}${isInMemory(settings) ? ', in memory' : ''}`
    : `A view of ${filter}; its offsets have gaps`

interface TopicProps {
  readonly api: AdminApi
  readonly topic: KafkaTopic
}

const EDITED = {
  settings: { ...CONFIGS.settings, description: 'Kafka topic configs, such as retention.ms. Remove a line to restore its default.' },
}

const Actions = ({ editor, topic }: { readonly editor: Editor; readonly topic: KafkaTopic }) => (
  <>
    <KafkaTestMessage api={editor.api} actions={editor.actions} topic={topic} />
    <ResourceForm editor={editor} resource="kafka-topics" item={topic} hidden={['replicas']} required={['partitions']} schemas={EDITED} />
    <DeleteButton
      editor={editor}
      resource="kafka-topics"
      item={topic}
      explanation="All its messages and committed consumer offsets will be deleted."
    />
  </>
)

function Partitions({ api, topic: { name, partitions, filter } }: TopicProps) {
  const path = `${pathOf(name)}/partitions`
  const { value, failure } = usePolled(`${path} ${partitions}`, POLL_INTERVAL_MS, () => api.get<PageResponse<KafkaPartition>>(path))
  const columns = filter === undefined ? [...PARTITION_COLUMNS, SIZE_COLUMN] : PARTITION_COLUMNS
  return (
    <>
      <Failure of={failure} />
      <MissingNodes nodes={value?.meta.missingNodes} />
      {value && <Table label="Partitions" entries={value.data} keyOf={({ partition }) => partition} columns={columns} />}
    </>
  )
}

function Settings({ api, topic: { name, settings } }: TopicProps) {
  const path = `${pathOf(name)}/settings`
  const { value, failure } = usePolled(`${path} ${JSON.stringify(settings)}`, POLL_INTERVAL_MS, () =>
    api.get<PageResponse<KafkaTopicSetting>>(path),
  )
  return (
    <>
      <Failure of={failure} />
      {value && <Table label="Settings" entries={value.data} keyOf={(setting) => setting.name} columns={SETTING_COLUMNS} />}
    </>
  )
}
