// SPDX-License-Identifier: Apache-2.0
// All Kafka topics, and the views that show MQTT messages to Kafka clients.

import { useListed } from '../../api/listed.ts'
import type { KafkaTopic } from '../../api/types.ts'
import { DialogForm, Field, LongField, textIn } from '../../part/dialog-form.tsx'
import { formatBytes, formatCount } from '../../part/format.ts'
import { List } from '../../part/list.tsx'
import { Search, searched } from '../../part/search.tsx'
import type { Column } from '../../part/table.tsx'
import { Title } from '../../part/title.tsx'
import { may, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { SETTINGS_EXAMPLE, SETTINGS_NOTE, settingsIn } from './settings-text.ts'

const PATH = ['kafka-topics']
const COLUMNS: readonly Column<KafkaTopic>[] = [
  {
    title: 'Topic',
    kind: 'name',
    show: ({ name, filter, settings }) => (
      <>
        <a href={linkTo([...PATH, name])}>{name}</a>{' '}
        <span class="muted">
          {filter !== undefined && `view of ${filter}`}
          {settings['cleanup.policy']?.includes('compact') && 'compacted'}
        </span>
      </>
    ),
  },
  { title: 'Partitions', kind: 'number', show: ({ partitions }) => formatCount(partitions) },
  { title: 'Replicas', kind: 'number', isWide: true, show: ({ replicas }) => replicas },
  { title: 'Messages', kind: 'number', show: ({ messages }) => messages !== undefined && formatCount(messages) },
  { title: 'Size', kind: 'number', isWide: true, show: ({ bytes }) => bytes !== undefined && formatBytes(bytes) },
]

export function KafkaTopicsPage({ api, role, place: { query } }: PageProps) {
  const contains = searched(query, 'name', true)
  const page = useListed<KafkaTopic>(api, '/kafka/topics', { contains }, query)
  const create = async (fields: FormData): Promise<void> => {
    const partitions = textIn(fields, 'partitions')
    const wanted = { name: textIn(fields, 'name'), ...(partitions && { partitions: Number(partitions) }), settings: settingsIn(fields) }
    const { name } = await api.send<KafkaTopic>('POST', '/kafka/topics', wanted)
    location.hash = linkTo([...PATH, name])
  }
  return (
    <>
      <Title text="Kafka topics" note="Views show stored MQTT messages to Kafka clients">
        {may(role, 'operator') && (
          <DialogForm text="Create a topic" send="Create" isMain onSend={create}>
            <Field name="name" label="Name" placeholder="orders" isRequired />
            <Field name="partitions" label="Partitions" type="number" note="Can be increased later, but not decreased" />
            <LongField name="settings" label="Settings" rows={3} note={SETTINGS_NOTE} placeholder={SETTINGS_EXAMPLE} />
          </DialogForm>
        )}
      </Title>
      <Search path={PATH} place={query} by={[['name', 'Name']]} />
      <List
        label="Kafka topics"
        page={page}
        keyOf={({ name }) => name}
        columns={COLUMNS}
        empty={contains === undefined ? 'There are no Kafka topics. Clients can connect once kafka.port is set.' : 'No matching topics.'}
        path={PATH}
        place={query}
      />
    </>
  )
}
