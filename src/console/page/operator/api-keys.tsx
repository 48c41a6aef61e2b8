// SPDX-License-Identifier: Apache-2.0
// Lists, creates and deletes API keys.

import { useState } from 'preact/hooks'
import { segmentOf } from '../../api/admin-api.ts'
import type { ApiKey, CreatedApiKey, ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field, textIn } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import type { PageProps } from '../page.ts'
import { RoleField } from './role-field.tsx'

export function ApiKeys({ api }: PageProps) {
  const keys = usePolled('api-keys', 10_000, () => api.get<ListResponse<ApiKey>>('/api-keys'))
  const actions = useActionRunner(() => keys.refresh())
  /** The credential of the key just created. The node cannot show it again. */
  const [secret, setSecret] = useState('')
  const create = async (fields: FormData): Promise<void> => {
    const expires = textIn(fields, 'expires')
    const key = {
      name: textIn(fields, 'name') ?? '',
      role: fields.get('role'),
      description: textIn(fields, 'description') ?? '',
      ...(expires !== undefined && { expiresAt: new Date(expires).toISOString() }),
    }
    const created = api.send<CreatedApiKey>('POST', '/api-keys', key)
    await actions.send(created, `The key ${key.name} was created. Copy the secret now: it is shown only once.`)
    const { name, secret: given } = await created
    setSecret(`${name}:${given}`)
  }
  const columns: readonly Column<ApiKey>[] = [
    { title: 'Key', kind: 'text', render: ({ name }) => name },
    { title: 'Role', render: ({ role }) => role },
    { title: 'Expires', render: ({ expiresAt }) => (expiresAt === undefined ? 'never' : formatTime(expiresAt)) },
    { title: 'Description', kind: 'text', isWide: true, render: ({ description }) => description },
    { title: 'Created', isWide: true, render: ({ createdAt }) => formatTime(createdAt) },
    {
      title: '',
      render: ({ name }) => (
        <ConfirmedButton
          text="Delete"
          question={`Delete the key ${name}?`}
          explanation="Applications that use it lose access immediately."
          api={api}
          actions={actions}
          change={['DELETE', `/api-keys/${segmentOf(name)}`]}
          notice={`The key ${name} was deleted.`}
          onConfirmed={() => setSecret('')}
        />
      ),
    },
  ]
  return (
    <>
      <div class="line">
        <DialogForm text="Create key" submitLabel="Create" isPrimary onSend={create}>
          <Field name="name" label="Name" isRequired placeholder="grafana" />
          <RoleField isForApiKey />
          <Field name="description" label="Description" />
          <Field name="expires" label="Expires" type="datetime-local" note="Leave empty for no expiry" />
        </DialogForm>
        <span class="muted">Credentials for scripts and applications.</span>
      </div>
      <Outcome of={actions} />
      {secret !== '' && <pre class="payload">Authorization: Bearer {secret}</pre>}
      <Failure of={keys.failure} />
      {keys.value && keys.value.data.length > 0 && (
        <Table label="API keys" entries={keys.value.data} keyOf={({ name }) => name} columns={columns} />
      )}
      {keys.value?.data.length === 0 && <p class="empty">There are no API keys.</p>}
    </>
  )
}
