// SPDX-License-Identifier: Apache-2.0
// Detail page of an AMQP queue: depth, rates, consumers, bindings and the next messages.

import type { AdminApi } from '../../api/admin-api.ts'
import type { AmqpConsumer, AmqpQueue } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatBytes, formatCount, formatRate } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { Stat } from '../../component/stat.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Tabs, Title, tabIn } from '../../component/title.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { DeleteButton } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import { PlacementLink } from '../cluster/placement.tsx'
import { MessagesDownload } from '../message/downloads.tsx'
import { CountField, MoveStatus, startMove } from '../message/move-status.tsx'
import { AmqpTestMessage } from '../message/test-message.tsx'
import { BacklogCharts } from '../overview/backlog-charts.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { ArgumentsNote } from './arguments.tsx'
import { Bindings } from './bindings.tsx'
import { QueueMessages } from './queue-messages.tsx'
import { useQueueRates } from './use-queue-rates.ts'
import { apiPath, resourceOf } from './vhost.tsx'

const POLL_INTERVAL_MS = 2_000
const TABS = [
  ['consumers', 'Consumers'],
  ['bindings', 'Bindings'],
  ['messages', 'Messages'],
  ['dead-letters', 'Dead letters'],
] as const

const CONSUMER_COLUMNS: readonly Column<AmqpConsumer>[] = [
  { title: 'Consumer tag', kind: 'name', render: ({ tag }) => tag },
  { title: 'User', isWide: true, render: ({ username }) => username ?? <span class="muted">anonymous</span> },
  { title: 'Address', isWide: true, render: ({ address }) => address },
  {
    title: 'Connection',
    isWide: true,
    render: ({ connection, channel }) => <a href={linkTo(['connections', connection])}>{`${connection}, channel ${channel}`}</a>,
  },
  { title: 'Prefetch', kind: 'number', render: ({ prefetch }) => (prefetch === 0 ? 'unlimited' : formatCount(prefetch)) },
  { title: 'Unacked', kind: 'number', render: ({ noAck, unacked }) => (noAck ? 'auto-ack' : formatCount(unacked)) },
]

export function QueuePage({ api, role, route }: PageProps) {
  const resource = resourceOf(route)
  const path = apiPath('queues', resource)
  const polled = usePolled(path, POLL_INTERVAL_MS, async () => (await api.find<AmqpQueue>(path)) ?? null)
  const editor = useEditor({ api, role }, polled.refresh)
  const { actions } = editor
  const queue = polled.value
  const tabs = TABS.filter(([tab]) => queue?.type !== 'stream' || tab === 'consumers' || tab === 'bindings')
  const tab = tabIn(route.query, tabs)
  return (
    <>
      <p class="way">
        <a href={linkTo(['queues'])}>Queues</a>
      </p>
      <Title text={resource.name} note={queue && noteOf(queue)}>
        {queue && api.tenant === undefined && <PlacementLink protocol="amqp" name={resource.name} vhost={resource.vhost} />}
        {queue && <MessagesDownload api={api} actions={actions} of={{ queue: resource.name, vhost: resource.vhost }} />}
        {queue && hasRole(role, 'operator') && <Actions api={api} queue={queue} actions={actions} />}
        {queue && (
          <DeleteButton
            editor={editor}
            resource="queues"
            item={queue}
            explanation="Its messages and bindings will be deleted, and its consumers cancelled."
          />
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={polled.failure} />
      <MoveStatus api={api} role={role} actions={actions} vhost={resource.vhost} from={resource.name} />
      {queue === null && <p class="empty">There is no queue with this name.</p>}
      {queue && (
        <>
          <ArgumentsNote of={queue} />
          <Activity queue={queue} />
          {queue.type !== 'stream' && <BacklogCharts api={api} route={route} kind="queue" {...resource} />}
          <Tabs path={route.path} params={route.query} tabs={tabs} />
          {tab === 'consumers' && <Consumers api={api} route={route} />}
          {tab === 'bindings' && <Bindings api={api} role={role} route={route} side="queue" />}
          {/* The key reloads the messages after each action. */}
          {(tab === 'messages' || tab === 'dead-letters') && (
            <QueueMessages key={`${tab} ${actions.count}`} api={api} route={route} list={tab} />
          )}
        </>
      )}
    </>
  )
}

const noteOf = ({ type, durable, exclusive, autoDelete, home, vhost }: AmqpQueue): string =>
  [
    type,
    durable && 'durable',
    exclusive && 'exclusive',
    autoDelete && 'auto-delete',
    home && `in the memory of node ${home}`,
    `virtual host ${vhost}`,
  ]
    .filter(Boolean)
    .join(', ')

interface ActionsProps {
  readonly api: AdminApi
  readonly queue: AmqpQueue
  readonly actions: ActionRunner
}

const MoveActions = ({ api, queue, actions }: ActionsProps) => (
  <>
    <DialogForm
      text="Move messages"
      submitLabel="Move"
      onSend={(fields) =>
        startMove(api, actions, apiPath('queues', queue, '/move'), fields, { to: fields.get('to'), toVhost: fields.get('toVhost') })
      }
    >
      <Field name="to" label="Target queue" note="Messages keep their order, routing key and properties" isRequired />
      <Field name="toVhost" label="Virtual host of the target" value={queue.vhost} isRequired />
      <CountField />
    </DialogForm>
    <DialogForm
      text="Redrive"
      submitLabel="Send back"
      onSend={(fields) => startMove(api, actions, apiPath('queues', queue, '/redrive'), fields)}
    >
      <p>Sends each dead letter in this queue back to the queue that discarded it. Other messages stay here.</p>
      <CountField />
    </DialogForm>
  </>
)

const Actions = ({ api, queue, actions }: ActionsProps) => (
  <>
    <AmqpTestMessage api={api} actions={actions} section="queues" to={queue} />
    {queue.type !== 'stream' && <MoveActions api={api} queue={queue} actions={actions} />}
    {queue.type !== 'stream' && (
      <ConfirmedButton
        text="Purge"
        question={`Purge the queue ${queue.name}?`}
        explanation="All ready messages will be deleted. Unacknowledged messages stay."
        api={api}
        actions={actions}
        change={['DELETE', apiPath('queues', queue, '/messages')]}
        notice="The queue was purged."
      />
    )}
    {(queue.stats?.deadLetters ?? 0) > 0 && (
      <ConfirmedButton
        text="Purge dead letters"
        question={`Purge the dead letters of ${queue.name}?`}
        explanation="The dead letters that have no route, or wait for a full or unavailable target, will be deleted."
        api={api}
        actions={actions}
        change={['DELETE', apiPath('queues', queue, '/dead-letters')]}
        notice="The dead letters were purged."
      />
    )}
  </>
)

function Activity({ queue }: { readonly queue: AmqpQueue }) {
  const rates = useQueueRates(queue)(queue)
  const { stats, archive, archived } = queue
  if (stats === undefined) return <p class="notice">The counts are unavailable because the queue's log is not responding.</p>
  const { ready, unacked = 0, readyBytes = 0, deadLetters = 0 } = stats
  if (queue.type === 'stream')
    return (
      <dl class="figures">
        <Stat name="Retained messages" value={formatCount(ready)} />
      </dl>
    )
  return (
    <dl class="figures">
      <Stat name="Ready" value={formatCount(ready)} />
      <Stat name="Unacked" value={formatCount(unacked)} />
      {deadLetters > 0 && <Stat name="Dead letters" value={formatCount(deadLetters)} note="Not forwarded yet" />}
      <Stat name="Size" value={formatBytes(readyBytes)} note="Bodies of the ready messages" />
      {(archive ?? archived) !== undefined && (
        <Stat
          name={archive === undefined ? 'Archived' : `Archived in ${archive}`}
          value={formatBytes(archived?.bytes ?? 0)}
          note="Packs with unsettled messages"
        />
      )}
      <Stat name="Published" value={rates && formatRate(rates.published)} unit="/s" />
      <Stat name="Delivered" value={rates && formatRate(rates.delivered)} unit="/s" />
      <Stat name="Acked" value={rates && formatRate(rates.acked)} unit="/s" />
    </dl>
  )
}

function Consumers({ api, route }: Pick<PageProps, 'api' | 'route'>) {
  const { vhost, name } = resourceOf(route)
  const page = usePagedList<AmqpConsumer>(api, '/amqp/consumers', { vhost, queue: name }, route.query)
  return (
    <List
      label="Consumers"
      page={page}
      keyOf={({ connection, channel, tag }) => `${connection} ${channel} ${tag}`}
      columns={CONSUMER_COLUMNS}
      empty="The queue has no consumers."
      path={route.path}
      params={route.query}
    />
  )
}
