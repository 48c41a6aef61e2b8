// SPDX-License-Identifier: Apache-2.0
// Bans a client by its id, user name or host.
import type { AdminApi } from '../../api/admin-api.ts'
import { DialogForm, SelectField } from '../../component/dialog-form.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { BanFields, sendBan } from '../access/bans.tsx'

interface BanButtonProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
  readonly client: {
    readonly clientId?: string
    readonly clientIds?: readonly string[]
    readonly username?: string
    readonly address?: string
  }
}

export function BanButton({ api, actions, client: { clientId = '', clientIds = [clientId], username, address } }: BanButtonProps) {
  const choices = [
    ...clientIds.map((id) => ['client-id', 'Client id', id]),
    ['username', 'User', username],
    ['address', 'Address', address?.replace(/^\[|\]?:\d+$/g, '')],
  ]
  const options = choices.flatMap(([kind, label, value]) =>
    value ? [[JSON.stringify({ kind, value }), `${label} ${value}`] as const] : [],
  )
  return (
    <DialogForm text="Ban" submitLabel="Ban" onSend={(fields) => sendBan(api, actions, JSON.parse(String(fields.get('target'))), fields)}>
      <SelectField name="target" label="Ban by" options={options} />
      <BanFields />
      <p class="muted">Every matching client is disconnected, in all protocols. Lift the ban under Access.</p>
    </DialogForm>
  )
}
