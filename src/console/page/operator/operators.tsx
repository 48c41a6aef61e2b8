// SPDX-License-Identifier: Apache-2.0
// Lists and edits operator accounts.
import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, Operator } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, PasswordOwner, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import type { PageProps } from '../page.ts'
import { RoleField } from './role-field.tsx'

export function Operators({ api }: PageProps) {
  const operators = usePolled('operators', 10_000, () => api.get<ListResponse<Operator>>('/operators'))
  const actions = useActionRunner(() => operators.refresh())
  const create = (fields: FormData): Promise<unknown> => {
    const operator = { username: textIn(fields, 'username') ?? '', password: fields.get('password'), role: fields.get('role') }
    return actions.send(api.send('POST', '/operators', operator), `${operator.username} was created.`)
  }
  const change = (username: string, fields: FormData): Promise<unknown> => {
    const password = fields.get('password')
    const changed = { role: fields.get('role'), ...(password !== '' && { password }) }
    return actions.send(api.send('PUT', `/operators/${segmentOf(username)}`, changed), `${username} was updated.`)
  }
  const columns: readonly Column<Operator>[] = [
    { title: 'Operator', kind: 'text', render: ({ username }) => username },
    { title: 'Role', render: ({ role }) => role },
    { title: 'Created', isWide: true, render: ({ createdAt }) => formatTime(createdAt) },
    {
      title: '',
      render: ({ username, role }) => (
        <span class="line">
          <DialogForm text="Change" submitLabel="Change" onSend={(fields) => change(username, fields)}>
            <p>{username}</p>
            <PasswordOwner name={username} />
            <RoleField value={role} />
            <Field name="password" label="New password" type="password" note="Leave empty to keep the current password" />
          </DialogForm>
          <ConfirmedButton
            text="Delete"
            question={`Delete the operator ${username}?`}
            explanation="They will be logged out immediately."
            api={api}
            actions={actions}
            change={['DELETE', `/operators/${segmentOf(username)}`]}
            notice={`${username} was deleted.`}
          />
        </span>
      ),
    },
  ]
  return (
    <>
      <div class="line">
        <DialogForm text="Create operator" submitLabel="Create" isPrimary onSend={create}>
          <Field name="username" label="User name" isRequired />
          <Field name="password" label="Password" type="password" isRequired note="At least 8 characters" />
          <RoleField />
        </DialogForm>
        <span class="muted">
          Operators are separate from MQTT and Kafka users.{api.tenant !== undefined && ` They log in as ${api.tenant}+NAME.`}
        </span>
      </div>
      <Outcome of={actions} />
      <Failure of={operators.failure} />
      {operators.value && <Table label="Operators" entries={operators.value.data} keyOf={({ username }) => username} columns={columns} />}
    </>
  )
}
