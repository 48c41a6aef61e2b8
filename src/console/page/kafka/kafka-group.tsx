// SPDX-License-Identifier: Apache-2.0
// Detail page of a consumer group: committed offsets, lag and members.

import { useState } from 'preact/hooks'
import { segmentOf } from '../../api/admin-api.ts'
import type { KafkaGroup, KafkaGroupOffset, KafkaMember, PageResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatLag, formatSince } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { BacklogCharts } from '../overview/backlog-charts.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { STATE_LABELS } from './kafka-groups.tsx'

const POLL_INTERVAL_MS = 3_000

const MEMBER_COLUMNS: readonly Column<KafkaMember>[] = [
  { title: 'Client', render: ({ clientId, instanceId, memberId }) => <span title={memberId}>{instanceId ?? clientId}</span> },
  { title: 'Address', render: ({ address }) => address },
  {
    title: 'Partitions',
    kind: 'text',
    render: ({ assignment }) => assignment.map(({ topic, partitions }) => `${topic}: ${partitions.join(', ')}`).join('; '),
  },
]

const OFFSET_COLUMNS: readonly Column<KafkaGroupOffset>[] = [
  { title: 'Topic', kind: 'name', render: ({ topic }) => <a href={linkTo(['kafka-topics', topic])}>{topic}</a> },
  { title: 'Partition', kind: 'number', render: ({ partition }) => partition },
  {
    title: 'Committed',
    isWide: true,
    render: ({ committedAt }) => (committedAt === undefined ? 'never' : `${formatSince(committedAt)} ago`),
  },
  { title: 'Offset', kind: 'number', isWide: true, render: ({ offset }) => offset !== undefined && formatCount(offset) },
  { title: 'End offset', kind: 'number', isWide: true, render: ({ endOffset }) => formatCount(endOffset) },
  {
    title: 'Lag',
    kind: 'number',
    render: ({ lag, isLagEstimated }) =>
      lag !== undefined && <span class={lag > 0 ? 'warn' : ''}>{formatLag({ lag, isLagEstimated })}</span>,
  },
]

export function KafkaGroupPage({ api, role, route, name }: PageProps & { readonly name: string }) {
  const path = `/kafka/groups/${segmentOf(name)}`
  const polled = usePolled(`kafka group ${name}`, POLL_INTERVAL_MS, async () => {
    const [group, offsets] = await Promise.all([api.find<KafkaGroup>(path), api.find<PageResponse<KafkaGroupOffset>>(`${path}/offsets`)])
    return group === undefined || offsets === undefined ? null : { ...group, offsets: offsets.data }
  })
  const actions = useActionRunner(() => polled.refresh())
  const group = polled.value
  const reset = (fields: FormData): Promise<void> =>
    actions.send(api.send('POST', `${path}/reset`, { topic: textIn(fields, 'topic'), to: targetIn(fields) }), 'The offsets were reset.')
  return (
    <>
      <p class="way">
        <a href={linkTo(['kafka-groups'])}>Consumer groups</a>
      </p>
      <Title text={name} note={group && `${STATE_LABELS[group.state]}, lag ${formatLag(group)}, coordinated by node ${group.coordinator}`}>
        {group?.memberCount === 0 && hasRole(role, 'operator') && (
          <>
            <DialogForm text="Reset offsets" submitLabel="Reset" onSend={reset}>
              <SelectField name="topic" label="Topic" options={[['', 'All topics'], ...group.topics.map((one) => [one, one] as const)]} />
              <TargetFields />
            </DialogForm>
            <ConfirmedButton
              text="Delete"
              question={`Delete the group ${name}?`}
              explanation="Its committed offsets will be deleted. Returning consumers fall back to auto.offset.reset."
              api={api}
              actions={actions}
              change={['DELETE', path]}
              notice="The group was deleted."
            />
          </>
        )}
      </Title>
      <Outcome of={actions} />
      <Failure of={polled.failure} />
      {group === null && <p class="empty">There is no consumer group with this name.</p>}
      {group && <BacklogCharts api={api} route={route} kind="kafka-group" name={name} />}
      {group?.offsets.length === 0 && <p class="empty">The group has no committed offsets.</p>}
      {group && group.offsets.length > 0 && (
        <Table label="Offsets" entries={group.offsets} keyOf={({ topic, partition }) => `${topic} ${partition}`} columns={OFFSET_COLUMNS} />
      )}
      {group && group.members.length > 0 && (
        <>
          <div class="line">
            <h2>Members</h2>
            <span class="muted">Offsets can be reset only while the group is empty.</span>
          </div>
          <Table label="Members" entries={group.members} keyOf={({ memberId }) => memberId} columns={MEMBER_COLUMNS} />
        </>
      )}
    </>
  )
}

const TARGETS = [
  ['earliest', 'Earliest'],
  ['latest', 'Latest'],
  ['time', 'A time'],
  ['offset', 'An offset'],
] as const

function TargetFields() {
  const [kind, setKind] = useState('earliest')
  return (
    <>
      <label class="field">
        <span>Reset to</span>
        <select name="kind" aria-label="Reset to" value={kind} onChange={({ currentTarget: { value } }) => setKind(value)}>
          {TARGETS.map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      </label>
      {kind === 'time' && <Field name="time" label="Time" type="datetime-local" isRequired />}
      {kind === 'offset' && <Field name="offset" label="Offset" type="number" note="In each partition" isRequired />}
    </>
  )
}

function targetIn(fields: FormData): string | undefined {
  const time = textIn(fields, 'time')
  return time === undefined ? (textIn(fields, 'offset') ?? textIn(fields, 'kind')) : new Date(time).toISOString()
}
