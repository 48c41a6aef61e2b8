// SPDX-License-Identifier: Apache-2.0
// Lists the readers of one stored message, and whether each has got it.
import { segmentOf } from '../../api/admin-api.ts'
import type { MessageReader } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'

const KINDS: Readonly<Record<MessageReader['kind'], string>> = {
  session: 'MQTT session',
  'shared-subscription': 'Shared subscription',
  'kafka-group': 'Kafka group',
  'rocketmq-group': 'RocketMQ group',
  'amqp-queue': 'AMQP queue',
  connector: 'Connector',
  site: 'Site',
}

const STATES: Readonly<Record<MessageReader['state'], readonly [text: string, tone?: string]>> = {
  passed: ['passed', 'good'],
  'in-flight': ['sent, not acknowledged'],
  waiting: ['waiting'],
  expired: ['expired before it was sent', 'bad'],
  untracked: ['unknown: QoS 0 leaves no record', 'muted'],
  'subscribed-later': ['subscribed after it was published', 'muted'],
}

const COLUMNS: readonly Column<MessageReader>[] = [
  { title: 'Reader', kind: 'text', render: ({ name }) => name },
  { title: 'Kind', kind: 'text', render: ({ kind }) => KINDS[kind] },
  { title: 'Through', kind: 'text', render: ({ via }) => via },
  { title: 'State', kind: 'text', render: ({ state }) => <span class={STATES[state][1]}>{STATES[state][0]}</span> },
]

export function MessageStatusPage({ api, name, route: { path, query } }: PageProps & { readonly name: string }) {
  const page = usePagedList<MessageReader>(api, `/message-status/${segmentOf(name)}`, {}, query)
  const { topic } = (page.value?.meta ?? {}) as { readonly topic?: string }
  return (
    <>
      <Title text={`Who got message ${name}?`} note={topic} />
      <List
        label="Readers"
        page={page}
        keyOf={({ kind, name: reader, via }) => `${kind} ${reader} ${via}`}
        columns={COLUMNS}
        empty="No persistent session, group, queue, connector or site reads this topic."
        path={path}
        params={query}
      />
      <p class="muted small">
        A reader has passed a message once it has acknowledged or skipped it. Clean sessions leave no record. An AMQP queue has passed it
        once the message is in the queue.
      </p>
    </>
  )
}
