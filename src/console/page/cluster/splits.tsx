// SPDX-License-Identifier: Apache-2.0
// The numbers of data groups, offset groups and stripes, the form that raises them, and the progress of a split.
import { usePolled } from '../../api/use-polled.ts'
import { CheckField, DialogForm, Field } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatSince } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { hasRole, type PageProps } from '../page.ts'

type Status = AdminApiSchemas['SplitStatus']

const GROUPS_MAX = 256

const KINDS: Readonly<Record<Status['kind'], { readonly name: string; readonly holds: string }>> = {
  data: { name: 'Data groups', holds: 'Sessions, subscriptions and retained messages' },
  offset: { name: 'Offset groups', holds: 'Cursors of sessions' },
  stripes: { name: 'Stripes', holds: 'Messages of MQTT topics' },
}

const isActive = ({ split }: Status): boolean => split !== undefined && split.state !== 'done'

const COLUMNS: readonly Column<Status>[] = [
  { title: 'Kind', render: ({ kind }) => KINDS[kind].name },
  { title: 'Contents', isWide: true, render: ({ kind }) => KINDS[kind].holds },
  { title: 'Groups', kind: 'number', render: ({ groups }) => groups ?? 'unknown' },
  { title: 'Latest split', kind: 'text', render: (status) => <Progress of={status} /> },
]

export function Splits({ api, role }: Pick<PageProps, 'api' | 'role'>) {
  const { value, failure, refresh } = usePolled('splits', 1000, () => api.get<AdminApiResponses['GET /splits']>('/splits'))
  if (value === undefined) return failure === undefined ? <p class="empty">Loading …</p> : <Failure of={failure} />
  const start = async (kind: Status['kind'], fields: FormData): Promise<void> => {
    await api.send('POST', '/splits', { kind, to: Number(fields.get('to')), force: fields.has('force') })
    refresh()
  }
  const cancel = async (): Promise<void> => {
    await api.send('DELETE', '/splits')
    refresh()
  }
  const isIdle = !value.data.some(isActive)
  const action: Column<Status> = {
    title: 'Action',
    render: ({ kind, groups = GROUPS_MAX }) =>
      isIdle && groups < GROUPS_MAX && <SplitForm kind={kind} groups={groups} onSend={(fields) => start(kind, fields)} />,
  }
  return (
    <>
      <Failure of={failure} />
      {value.data
        .filter(({ problem }) => problem !== undefined)
        .map(({ kind, problem }) => (
          <p key={kind} class="notice warn">
            {KINDS[kind].name}: {problem}
          </p>
        ))}
      <Table
        label="Splits"
        entries={value.data}
        keyOf={({ kind }) => kind}
        columns={hasRole(role, 'admin') ? [...COLUMNS, action] : COLUMNS}
      />
      {!isIdle && hasRole(role, 'admin') && (
        <div>
          <DialogForm text="Stop the split" submitLabel="Stop" onSend={cancel}>
            <p>The split ends after the group that is being divided. The groups that it has added stay.</p>
          </DialogForm>
        </div>
      )}
      <p class="muted">A split spreads the load over more leaders while clients stay connected. Backups are refused until it ends.</p>
    </>
  )
}

function Progress({ of: { groups, split, step } }: { readonly of: Status }) {
  if (split === undefined) return null
  const { from, to, state, finishedAt } = split
  if (finishedAt !== undefined) return <span>{`From ${from} to ${to}, finished ${formatSince(finishedAt)} ago`}</span>
  const moved = step?.movedRows === undefined ? '' : `, ${formatCount(step.movedRows)} rows moved`
  return (
    <>
      <progress aria-label="Groups added" max={to - from} value={(groups ?? from) - from} />
      <div>{`From ${from} to ${to}, ${state}`}</div>
      {step !== undefined && <div class="muted">{`Group ${step.child} from ${step.parent}: ${step.phase}${moved}`}</div>}
    </>
  )
}

interface SplitFormProps {
  readonly kind: Status['kind']
  readonly groups: number
  readonly onSend: (fields: FormData) => Promise<void>
}

function SplitForm({ kind, groups, onSend }: SplitFormProps) {
  const name = KINDS[kind].name.toLowerCase()
  return (
    <DialogForm text={`Split ${name}`} submitLabel="Split" onSend={onSend}>
      <p class="notice warn">A split cannot be undone. Take a backup first.</p>
      {kind === 'stripes' && groups === 1 && (
        <p class="notice warn">Afterwards, only topics with one ordering key keep their order across topics.</p>
      )}
      <Field
        name="to"
        label={`Number of ${name} afterwards`}
        note={`Now ${groups}, at most ${GROUPS_MAX}.`}
        type="number"
        value={String(Math.min(2 * groups, GROUPS_MAX))}
        isRequired
      />
      {kind === 'stripes' && (
        <CheckField name="force" label="Force: Kafka views and RocketMQ FIFO groups may lose their order across the split" />
      )}
    </DialogForm>
  )
}
