// SPDX-License-Identifier: Apache-2.0
// Lists, creates and lifts client bans.
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { Ban, ListResponse } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { SHOWN_MAX, TruncationNotice } from '../../component/truncation-notice.tsx'
import { type ActionRunner, useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

const KINDS = [
  ['client-id', 'Client id'],
  ['username', 'User name'],
  ['address', 'Address or network'],
] as const

export const BanFields = ({ ban }: { readonly ban?: Ban }) => (
  <>
    <Field name="reason" label="Reason" value={ban?.reason ?? ''} />
    <Field
      name="until"
      label="Until"
      type="datetime-local"
      value={ban?.until === undefined ? '' : ban.until}
      note="Leave empty for a permanent ban"
    />
  </>
)

/** `fields` include those of `BanFields`. */
export function sendBan(api: AdminApi, actions: ActionRunner, target: Record<'kind' | 'value', string>, fields: FormData): Promise<void> {
  const until = textIn(fields, 'until')
  const ban = { ...target, reason: textIn(fields, 'reason') ?? '', ...(until !== undefined && { until: new Date(until).toISOString() }) }
  return actions.send(api.send('POST', '/bans', ban), `${ban.value} is banned.`)
}

export function Bans({ api, role }: PageProps) {
  const bans = usePolled('bans', 10_000, () => api.get<ListResponse<Ban>>(`/bans?limit=${SHOWN_MAX}`))
  const actions = useActionRunner(() => bans.refresh())
  const isOperator = hasRole(role, 'operator')
  const create = async (fields: FormData): Promise<void> => {
    const [kind, value] = [String(fields.get('kind')), String(fields.get('value'))]
    await requireUnusedName<Ban>(api, `A ban of '${value}'`, { path: '/bans', matches: (one) => one.kind === kind && one.value === value })
    await sendBan(api, actions, { kind, value }, fields)
  }
  const columns: readonly Column<Ban>[] = [
    { title: 'Value', kind: 'name', render: ({ value }) => value },
    { title: 'Type', render: ({ kind }) => KINDS.find(([name]) => name === kind)?.[1] },
    { title: 'Until', render: ({ until }) => (until === undefined ? 'permanent' : formatTime(until)) },
    { title: 'Reason', kind: 'text', isWide: true, render: ({ reason }) => reason },
    { title: 'Created by', isWide: true, render: ({ by }) => by },
    ...(isOperator
      ? [
          {
            title: '',
            render: (ban: Ban) => (
              <div class="line">
                <DialogForm
                  text="Edit"
                  submitLabel="Save"
                  onSend={(fields) => sendBan(api, actions, { kind: ban.kind, value: ban.value }, fields)}
                >
                  <code>{ban.value}</code>
                  <BanFields ban={ban} />
                </DialogForm>
                <ConfirmedButton
                  text="Unban"
                  question={`Unban ${ban.value}?`}
                  explanation="Matching clients can connect again immediately."
                  api={api}
                  actions={actions}
                  change={['DELETE', `/bans/${ban.kind}/${segmentOf(ban.value)}`]}
                  notice={`${ban.value} may connect again.`}
                />
              </div>
            ),
          },
        ]
      : []),
  ]
  return (
    <>
      {isOperator && (
        <div class="line">
          <DialogForm text="Add ban" submitLabel="Ban" isPrimary onSend={create}>
            <SelectField name="kind" label="Type" options={KINDS} />
            <Field name="value" label="Value" isRequired />
            <BanFields />
          </DialogForm>
          <span class="muted">A ban also disconnects matching clients.</span>
        </div>
      )}
      <Outcome of={actions} />
      <Failure of={bans.failure} />
      {bans.value && bans.value.data.length > 0 && (
        <Table label="Bans" entries={bans.value.data} keyOf={({ kind, value }) => `${kind} ${value}`} columns={columns} />
      )}
      <TruncationNotice of={bans.value} />
      {bans.value?.data.length === 0 && <p class="empty">There are no bans.</p>}
    </>
  )
}
