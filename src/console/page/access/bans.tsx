// SPDX-License-Identifier: Apache-2.0
// Lists, creates and lifts client bans.
import { segmentOf } from '../../api/admin-api.ts'
import { usePolled } from '../../api/polled.ts'
import type { Ban, ListAnswer } from '../../api/types.ts'
import { useActing } from '../../part/act.ts'
import { Beginning, SHOWN_MAX } from '../../part/beginning.tsx'
import { ConfirmedButton } from '../../part/confirmed-button.tsx'
import { DialogForm, Field, SelectField, textIn } from '../../part/dialog-form.tsx'
import { Failure } from '../../part/failure.tsx'
import { formatTime } from '../../part/format.ts'
import { type Column, Table } from '../../part/table.tsx'
import { Outcome } from '../../part/title.tsx'
import { may, type PageProps } from '../page.ts'

const KINDS = [
  ['client-id', 'Client id'],
  ['username', 'User name'],
  ['address', 'Address or network'],
] as const

export function Bans({ api, role }: PageProps) {
  const bans = usePolled('bans', 10_000, () => api.get<ListAnswer<Ban>>(`/bans?limit=${SHOWN_MAX}`))
  const acting = useActing(() => bans.askNow())
  const isOperator = may(role, 'operator')
  const create = (fields: FormData): Promise<unknown> => {
    const until = textIn(fields, 'until')
    const ban = {
      kind: fields.get('kind'),
      value: fields.get('value'),
      reason: textIn(fields, 'reason') ?? '',
      ...(until !== undefined && { until: new Date(until).toISOString() }),
    }
    return acting.send(api.send('POST', '/bans', ban), `${ban.value} is banned.`)
  }
  const columns: readonly Column<Ban>[] = [
    { title: 'Value', kind: 'name', show: ({ value }) => value },
    { title: 'Type', show: ({ kind }) => KINDS.find(([name]) => name === kind)?.[1] },
    { title: 'Until', show: ({ until }) => (until === undefined ? 'permanent' : formatTime(until)) },
    { title: 'Reason', kind: 'text', isWide: true, show: ({ reason }) => reason },
    { title: 'Created by', isWide: true, show: ({ by }) => by },
    ...(isOperator
      ? [
          {
            title: '',
            show: ({ kind, value }: Ban) => (
              <ConfirmedButton
                text="Unban"
                question={`Unban ${value}?`}
                explanation="Matching clients can connect again immediately."
                onConfirmed={() => void acting.act(() => api.remove(`/bans/${kind}/${segmentOf(value)}`), `${value} may connect again.`)}
              />
            ),
          },
        ]
      : []),
  ]
  return (
    <>
      {isOperator && (
        <div class="line">
          <DialogForm text="Add ban" send="Ban" isMain onSend={create}>
            <SelectField name="kind" label="Type" options={KINDS} />
            <Field name="value" label="Value" isRequired />
            <Field name="reason" label="Reason" />
            <Field name="until" label="Until" type="datetime-local" note="Leave empty for a permanent ban" />
          </DialogForm>
          <span class="muted">A ban also disconnects matching clients.</span>
        </div>
      )}
      <Outcome of={acting} />
      <Failure of={bans.failure} />
      {bans.value && bans.value.data.length > 0 && (
        <Table label="Bans" entries={bans.value.data} keyOf={({ kind, value }) => `${kind} ${value}`} columns={columns} />
      )}
      <Beginning of={bans.value} />
      {bans.value?.data.length === 0 && <p class="empty">There are no bans.</p>}
    </>
  )
}
