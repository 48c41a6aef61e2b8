// SPDX-License-Identifier: Apache-2.0
// All Kafka topics, and the views that show MQTT messages to Kafka clients.

import type { KafkaTopic } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatBytes, formatCount } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { ResourceForm } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { CONFIGS, isInMemory } from './kafka-settings.tsx'

const PATH = ['kafka-topics']
const COLUMNS: readonly Column<KafkaTopic>[] = [
  {
    title: 'Topic',
    kind: 'name',
    render: ({ name, filter, settings }) => (
      <>
        <a href={linkTo([...PATH, name])}>{name}</a>{' '}
        <span class="muted">
          {filter !== undefined && `view of ${filter}`}
          {settings['cleanup.policy']?.includes('compact') && 'compacted'}
          {isInMemory(settings) && 'in memory'}
        </span>
      </>
    ),
  },
  { title: 'Partitions', kind: 'number', render: ({ partitions }) => formatCount(partitions) },
  { title: 'Replicas', kind: 'number', isWide: true, render: ({ replicas }) => replicas },
  { title: 'Messages', kind: 'number', render: ({ messages }) => messages !== undefined && formatCount(messages) },
  { title: 'Size', kind: 'number', isWide: true, render: ({ bytes }) => bytes !== undefined && formatBytes(bytes) },
]

export function KafkaTopicsPage({ api, role, route: { query } }: PageProps) {
  const contains = searchTextOf(query, 'name', true)
  const page = usePagedList<KafkaTopic>(api, '/kafka/topics', { contains }, query)
  const editor = useEditor({ api, role }, page.refresh)
  return (
    <>
      <Title text="Kafka topics" note="Views show stored MQTT messages to Kafka clients">
        <ResourceForm<KafkaTopic>
          editor={editor}
          resource="kafka-topics"
          text="Create a topic"
          submitLabel="Create"
          schemas={CONFIGS}
          onSaved={({ name }) => location.assign(linkTo([...PATH, name]))}
        />
      </Title>
      <Outcome of={editor.actions} />
      <Search path={PATH} params={query} by={[['name', 'Name']]} />
      <List
        label="Kafka topics"
        page={page}
        keyOf={({ name }) => name}
        columns={COLUMNS}
        empty={contains === undefined ? 'There are no Kafka topics. Clients can connect once kafka.port is set.' : 'No matching topics.'}
        path={PATH}
        params={query}
      />
    </>
  )
}
