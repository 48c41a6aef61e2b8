// SPDX-License-Identifier: Apache-2.0
// Lists and edits the RabbitMQ permissions of users.
import { type AdminApi, queryOf, segmentOf } from '../../api/admin-api.ts'
import type { Permission, TopicPermission } from '../../api/types.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { DialogForm, Field } from '../../component/dialog-form.tsx'
import { type Column, Table } from '../../component/table.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'

interface Editor {
  readonly api: AdminApi
  readonly actions: ActionRunner
}

const pathOf = (username: string, vhost: string): string => `/amqp/permissions/${segmentOf(username)}${queryOf({ vhost })}`

const Pattern = ({ of }: { readonly of: string }) => (of === '' ? <i>nothing</i> : <code>{of}</code>)

interface PermissionFormProps extends Editor {
  readonly username: string
  /** Undefined to add a permission. */
  readonly current?: Permission
}

export function PermissionForm({ api, actions, username, current }: PermissionFormProps) {
  const send = (fields: FormData): Promise<unknown> => {
    const vhost = current?.vhost ?? String(fields.get('vhost'))
    const patterns = { configure: fields.get('configure'), write: fields.get('write'), read: fields.get('read') }
    return actions.send(api.send('PUT', pathOf(username, vhost), patterns), `The permissions of ${username} in ${vhost} were set.`)
  }
  return (
    <DialogForm text={current === undefined ? 'Set permissions' : 'Edit'} submitLabel="Save" onSend={send}>
      <p>
        In every protocol, {username} may then do only what its permissions grant. Each is a regular expression for the names of queues and
        exchanges; an empty one grants nothing.
      </p>
      {current === undefined && <Field name="vhost" label="Virtual host" value="/" isRequired />}
      <Field name="configure" label="Configure" value={current?.configure ?? '.*'} note="Declare and delete" />
      <Field name="write" label="Write" value={current?.write ?? '.*'} note="Publish to exchanges, bind queues" />
      <Field name="read" label="Read" value={current?.read ?? '.*'} note="Consume from queues, bind to exchanges" />
    </DialogForm>
  )
}

interface PermissionTablesProps extends Editor {
  readonly permissions: readonly Permission[]
  readonly topicPermissions: readonly TopicPermission[]
  readonly isAdmin: boolean
}

export function PermissionTables({ permissions, topicPermissions, isAdmin, ...editor }: PermissionTablesProps) {
  const owner: readonly Column<Permission | TopicPermission>[] = [
    { title: 'User', kind: 'text', render: ({ username }) => username },
    { title: 'Virtual host', kind: 'text', render: ({ vhost }) => vhost },
  ]
  const patterns: readonly Column<Permission | TopicPermission>[] = [
    { title: 'Write', kind: 'text', render: ({ write }) => <Pattern of={write} /> },
    { title: 'Read', kind: 'text', render: ({ read }) => <Pattern of={read} /> },
  ]
  const columns: readonly Column<Permission>[] = [
    ...owner,
    { title: 'Configure', kind: 'text', render: ({ configure }) => <Pattern of={configure} /> },
    ...patterns,
    { title: 'From', isWide: true, render: ({ loopbackOnly }) => (loopbackOnly ? 'localhost' : 'anywhere') },
    { title: '', render: (permission) => isAdmin && <PermissionActions {...editor} of={permission} /> },
  ]
  const topicColumns: readonly Column<TopicPermission>[] = [
    ...owner,
    { title: 'Exchange', kind: 'text', render: ({ exchange }) => exchange },
    ...patterns,
  ]
  return (
    <>
      {permissions.length > 0 && (
        <>
          <h2>RabbitMQ permissions</h2>
          <Table label="Permissions" entries={permissions} keyOf={({ username, vhost }) => pathOf(username, vhost)} columns={columns} />
        </>
      )}
      {topicPermissions.length > 0 && (
        <>
          <h2>Topic permissions</h2>
          <Table
            label="Topic permissions"
            entries={topicPermissions}
            keyOf={({ username, vhost, exchange }) => `${pathOf(username, vhost)} ${exchange}`}
            columns={topicColumns}
          />
        </>
      )}
    </>
  )
}

function PermissionActions({ api, actions, of }: Editor & { readonly of: Permission }) {
  const { username, vhost } = of
  return (
    <span class="line">
      <PermissionForm api={api} actions={actions} username={username} current={of} />
      <ConfirmedButton
        text="Revoke"
        question={`Revoke the permissions of ${username} in ${vhost}?`}
        explanation="Its connections to this virtual host will be closed."
        api={api}
        actions={actions}
        change={['DELETE', pathOf(username, vhost)]}
        notice={`${username} has no permissions in ${vhost}.`}
      />
    </span>
  )
}
