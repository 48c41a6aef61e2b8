// SPDX-License-Identifier: Apache-2.0
// The Operators page: accounts and API keys for the console and the admin API.

import { DialogForm, Field, PasswordOwner } from '../../component/dialog-form.tsx'
import { Outcome, Tabs, Title, tabIn } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { ApiKeys } from './api-keys.tsx'
import { Operators } from './operators.tsx'
import { SsoSessions } from './sso-sessions.tsx'

const TABS = [
  ['operators', 'Operators'],
  ['api-keys', 'API keys'],
  ['sso-sessions', 'SSO sessions'],
] as const
const CONTENTS: ReadonlyMap<string, typeof ApiKeys> = new Map([
  ['api-keys', ApiKeys],
  ['sso-sessions', SsoSessions],
])

export function OperatorsPage(props: PageProps) {
  const { api, username, role, route } = props
  const tabs = TABS.filter(([name]) => api.tenant === undefined || name !== 'sso-sessions')
  const [tab = ''] = tabs.find(([name]) => name === tabIn(route.query, tabs)) ?? []
  const Content = CONTENTS.get(tab) ?? Operators
  const actions = useActionRunner(() => undefined)
  const changePassword = (fields: FormData): Promise<unknown> => {
    const passwords = { oldPassword: fields.get('old'), newPassword: fields.get('new') }
    return actions.send(api.apply('PUT', '/me/password', passwords), 'Your password was changed.')
  }
  return (
    <>
      <Title text="Operators" note="Accounts for the console and the admin API">
        <DialogForm text="Change my password" submitLabel="Change" onSend={changePassword}>
          <PasswordOwner name={username} />
          <Field name="old" label="Old password" type="password" isRequired />
          <Field name="new" label="New password" type="password" isRequired note="At least 8 characters. You will need to log in again" />
        </DialogForm>
      </Title>
      <Outcome of={actions} />
      {hasRole(role, 'admin') ? (
        <>
          <Tabs path={['operators']} params={route.query} tabs={tabs} />
          <Content {...props} />
        </>
      ) : (
        <p class="empty">Viewing operators and API keys requires the admin role.</p>
      )}
    </>
  )
}
