// SPDX-License-Identifier: Apache-2.0
// Lists, creates and deletes the names under which Kafka and RocketMQ clients read MQTT filters.
import type { View } from '../../api/types.ts'
import type { Column } from '../../component/table.tsx'
import { ResourcePage } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

const FILTER_COLUMN: Column<View> = { title: 'MQTT filter', kind: 'text', render: ({ filter }) => <code>{filter}</code> }

const wordingOf = (noun: string) => ({
  empty: `No MQTT filter has a ${noun} yet.`,
  addition: { text: `Create a ${noun}`, submitLabel: 'Create', schemas: { filter: { title: 'MQTT filter' } } },
  deletion: () => ({ explanation: 'The MQTT messages stay stored.' }),
})

export const KafkaViewsPage = (props: PageProps) => (
  <ResourcePage<View>
    {...props}
    {...wordingOf('view')}
    resource="kafka-views"
    title="Kafka views"
    note="Read-only Kafka topics that show stored MQTT messages"
    columns={[{ title: 'Name', kind: 'name', render: ({ name }) => <a href={linkTo(['kafka-topics', name])}>{name}</a> }, FILTER_COLUMN]}
  />
)

export const RocketmqTopicsPage = (props: PageProps) => (
  <ResourcePage<View>
    {...props}
    {...wordingOf('topic')}
    resource="rocketmq-topics"
    title="RocketMQ topics"
    note="Names for MQTT filters. Any other name is the MQTT topic of that name"
    columns={[{ title: 'Name', kind: 'name', render: ({ name }) => name }, FILTER_COLUMN]}
  />
)
