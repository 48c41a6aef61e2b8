// SPDX-License-Identifier: Apache-2.0
// Lists and revokes the logins by single sign-on.

import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import type { PageProps } from '../page.ts'

type SsoSession = AdminApiSchemas['SsoSession']

export function SsoSessions({ api }: PageProps) {
  const sessions = usePolled('sso-sessions', 10_000, () => api.get<ListResponse<SsoSession>>('/sso-sessions'))
  const actions = useActionRunner(() => sessions.refresh())
  const columns: readonly Column<SsoSession>[] = [
    { title: 'Name', kind: 'text', render: ({ name }) => name },
    { title: 'Role', render: ({ role }) => role },
    { title: 'Tenants', kind: 'text', isWide: true, render: ({ tenants = [] }) => tenants.join(', ') },
    { title: 'Subject', kind: 'text', isWide: true, render: ({ subject }) => subject },
    { title: 'Address', isWide: true, render: ({ address }) => address },
    { title: 'Signed in', isWide: true, render: ({ createdAt }) => formatTime(createdAt) },
    { title: 'Expires', render: ({ expiresAt }) => formatTime(expiresAt) },
    {
      title: '',
      render: (session) => (
        <ConfirmedButton
          text="Revoke"
          question={`Revoke this session of ${session.name}?`}
          explanation="It ends immediately. The person can sign in again unless the issuer refuses."
          api={api}
          actions={actions}
          change={['DELETE', `/sso-sessions/${segmentOf(session.id)}`]}
          notice={`The session of ${session.name} was revoked.`}
        />
      ),
    },
  ]
  return (
    <>
      <Outcome of={actions} />
      <Failure of={sessions.failure} />
      {sessions.value && sessions.value.data.length > 0 && (
        <Table label="SSO sessions" entries={sessions.value.data} keyOf={({ id }) => id} columns={columns} />
      )}
      {sessions.value?.data.length === 0 && <p class="empty">Nobody is signed in with single sign-on.</p>}
    </>
  )
}
