// SPDX-License-Identifier: Apache-2.0
// Detail page of a RocketMQ consumer group: lag by topic, consumers and settings.

import { segmentOf } from '../../api/admin-api.ts'
import type { RocketmqGroup } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { DialogForm, SelectField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatLag } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import type { Item } from '../../resource/declarations.ts'
import { DeleteButton, ResourceForm } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import { CountField, MoveStatus, startMove } from '../message/move-status.tsx'
import { BacklogCharts } from '../overview/backlog-charts.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { LAG_COLUMNS } from './rocketmq-groups.tsx'

const POLL_INTERVAL_MS = 3_000

const TOPIC_COLUMNS: readonly Column<RocketmqGroup['subscriptions'][number]>[] = [
  { title: 'Topic', kind: 'name', render: ({ topic, filter }) => (topic === filter ? topic : `${topic} (${filter})`) },
  ...LAG_COLUMNS,
]

const CONSUMER_COLUMNS: readonly Column<RocketmqGroup['consumers'][number]>[] = [
  { title: 'Consumer', kind: 'name', render: ({ clientId }) => clientId },
  { title: 'Type', render: ({ type }) => type },
  { title: 'Node', kind: 'number', render: ({ node }) => node },
]

const TARGETS = [
  ['earliest', 'Earliest'],
  ['latest', 'Latest'],
] as const

export function RocketmqGroupPage({ api, role, route, name }: PageProps & { readonly name: string }) {
  const path = `/rocketmq/groups/${segmentOf(name)}`
  const polled = usePolled(`rocketmq group ${name}`, POLL_INTERVAL_MS, async () => (await api.find<RocketmqGroup>(path)) ?? null)
  const editor = useEditor({ api, role }, polled.refresh)
  const { actions } = editor
  const group = polled.value
  const reset = (fields: FormData): Promise<void> =>
    actions.send(api.send('POST', `${path}/reset`, { topic: textIn(fields, 'topic'), to: textIn(fields, 'to') }), 'The group was reset.')
  return (
    <>
      <p class="way">
        <a href={linkTo(['rocketmq-groups'])}>RocketMQ groups</a>
      </p>
      <Title text={name} note={group && noteOf(group)}>
        {group && hasRole(role, 'operator') && (
          <>
            <ResourceForm
              editor={editor}
              resource="rocketmq-groups"
              item={group}
              text="Settings"
              required={Object.keys(group.settings)}
              // An update has the settings at the top of its body.
              prefill={(stored) => ({ name, ...(stored['settings'] as Item) })}
            />
            <DialogForm text="Reset position" submitLabel="Reset" onSend={reset}>
              <SelectField name="topic" label="Topic" options={[['', 'All topics'], ...group.topics.map((one) => [one, one] as const)]} />
              <SelectField name="to" label="Reset to" options={TARGETS} />
            </DialogForm>
            <DialogForm text="Redrive" submitLabel="Send back" onSend={(fields) => startMove(api, actions, `${path}/redrive`, fields)}>
              <p>Delivers the dead letters of this group again, to this group only.</p>
              <CountField />
            </DialogForm>
            <DeleteButton
              editor={editor}
              resource="rocketmq-groups"
              item={group}
              explanation="Its settings and progress will be deleted. Returning consumers start as a new group does."
            />
          </>
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={polled.failure} />
      <MoveStatus api={api} role={role} actions={actions} from={name} />
      {group === null && <p class="empty">There is no RocketMQ group with this name.</p>}
      {group && <BacklogCharts api={api} route={route} kind="rocketmq-group" name={name} />}
      {group && group.subscriptions.length > 0 && (
        <Table label="Topics" entries={group.subscriptions} keyOf={({ topic, filter }) => `${topic} ${filter}`} columns={TOPIC_COLUMNS} />
      )}
      {group?.consumers.length === 0 && <p class="empty">No consumer is connected.</p>}
      {group && group.consumers.length > 0 && (
        <>
          <div class="line">
            <h2>Consumers</h2>
          </div>
          <Table
            label="Consumers"
            entries={group.consumers}
            keyOf={({ node, clientId }) => `${node} ${clientId}`}
            columns={CONSUMER_COLUMNS}
          />
        </>
      )}
    </>
  )
}

const noteOf = (group: RocketmqGroup): string =>
  `lag ${formatLag(group)}, dead letter after attempt ${group.settings.attemptsMax}, ${formatCount(group.deadLetters)} to redrive`
