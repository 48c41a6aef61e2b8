// SPDX-License-Identifier: Apache-2.0
// Lists and edits the users that clients authenticate as.
import { type AdminApi, queryOf, segmentOf } from '../../api/admin-api.ts'
import type { ClusterMember, ListResponse, Permission, TopicPermission, User } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { CheckField, DialogForm, Field, listIn, PasswordOwner, SelectField } from '../../component/dialog-form.tsx'
import { Failure } from '../../component/failure.tsx'
import { Search, searchTextOf } from '../../component/search.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { SHOWN_MAX, TruncationNotice } from '../../component/truncation-notice.tsx'
import { type ActionRunner, useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { PermissionForm, PermissionTables } from './permissions.tsx'

const TAGS_NOTE = "For RabbitMQ's management API, separated by commas: management, policymaker, monitoring, administrator"

export function Users({ api, role, route: { query } }: PageProps) {
  const username = searchTextOf(query, 'name', true)
  const path = `/users${queryOf({ username, limit: SHOWN_MAX })}`
  const users = usePolled(path, 10_000, () => api.get<ListResponse<User>>(path))
  const granted = usePolled(`permissions ${path}`, 10_000, () => loadPermissions(api, username))
  const actions = useActionRunner(() => {
    users.refresh()
    granted.refresh()
  })
  const found = users.value?.data ?? []
  const isAdmin = hasRole(role, 'admin')
  const create = (fields: FormData): Promise<unknown> => {
    const user = {
      username: fields.get('username'),
      password: fields.get('password'),
      superuser: fields.has('superuser'),
      link: fields.has('link'),
      tags: listIn(fields, 'tags'),
      ...(fields.has('anonymous') && { allowAnonymous: fields.get('anonymous') === 'allow' }),
    }
    return actions.send(api.send('POST', '/users', user), `${user.username} was created.`)
  }
  const columns: readonly Column<User>[] = [
    { title: 'User', kind: 'text', render: ({ username }) => username },
    {
      title: 'Permissions',
      render: ({ superuser, restricted }) => (superuser ? <b>superuser</b> : restricted ? 'per RabbitMQ permissions' : 'per ACL rules'),
    },
    { title: 'Tags', kind: 'text', isWide: true, render: ({ tags }) => tags.join(', ') },
    { title: 'Source', isWide: true, render: ({ source }) => (source === 'file' ? 'configuration file' : 'cluster') },
    {
      title: '',
      render: (user) => isAdmin && <UserActions api={api} actions={actions} user={user} />,
    },
  ]
  return (
    <>
      <Search path={['access']} params={query} by={[['name', 'User name contains']]}>
        {isAdmin && (
          <UserForm isFirst={api.tenant === undefined && username === undefined && users.value?.data.length === 0} onSend={create} />
        )}
      </Search>
      <Outcome of={actions} />
      <Failure of={users.failure ?? granted.failure} />
      {found.length > 0 && (
        <Table label="Users" entries={found} keyOf={({ username, source }) => `${source} ${username}`} columns={columns} />
      )}
      <TruncationNotice of={users.value} />
      {users.value && found.length === 0 && <p class="empty">{username === undefined ? noUsersIn(api) : 'No matching users.'}</p>}
      {granted.value && (
        <PermissionTables
          api={api}
          actions={actions}
          isAdmin={isAdmin}
          permissions={granted.value.permissions.data}
          topicPermissions={granted.value.topicPermissions.data}
        />
      )}
      <TruncationNotice of={granted.value?.permissions} />
    </>
  )
}

const noUsersIn = (api: AdminApi) =>
  api.tenant === undefined ? <NoUsers api={api} /> : `There are no users. A user NAME logs in as ${api.tenant}+NAME.`

async function loadPermissions(api: AdminApi, contains: string | undefined) {
  const query = queryOf({ contains, limit: SHOWN_MAX })
  const [permissions, topicPermissions] = await Promise.all([
    api.get<ListResponse<Permission>>(`/amqp/permissions${query}`),
    api.get<ListResponse<TopicPermission>>(`/amqp/topic-permissions${query}`),
  ])
  return { permissions, topicPermissions }
}

interface UserActionsProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
  readonly user: User
}

const UserActions = ({ api, actions, user }: UserActionsProps) => (
  <span class="line">
    {!user.superuser && <PermissionForm api={api} actions={actions} username={user.username} />}
    {user.source === 'cluster' && <ClusterUserActions api={api} actions={actions} user={user} />}
  </span>
)

const ClusterUserActions = ({ api, actions, user: { username, tags } }: UserActionsProps) => (
  <>
    <DialogForm
      text="Set tags"
      submitLabel="Save"
      onSend={(fields) =>
        actions.send(
          api.send('PUT', `/users/${segmentOf(username)}`, { tags: listIn(fields, 'tags') ?? [] }),
          `The tags of ${username} were set.`,
        )
      }
    >
      <Field name="tags" label={`Tags of ${username}`} value={tags.join(', ')} note={TAGS_NOTE} />
    </DialogForm>
    <DialogForm
      text="New password"
      submitLabel="Change"
      onSend={(fields) =>
        actions.send(
          api.send('PUT', `/users/${segmentOf(username)}`, { password: fields.get('password') }),
          `The password of ${username} was changed.`,
        )
      }
    >
      <PasswordOwner name={username} />
      <Field
        name="password"
        label={`New password of ${username}`}
        type="password"
        isRequired
        note="Clients of this user will be disconnected"
      />
    </DialogForm>
    <ConfirmedButton
      text="Delete"
      question={`Delete the user ${username}?`}
      explanation="Its permissions will be deleted, and its clients disconnected."
      api={api}
      actions={actions}
      change={['DELETE', `/users/${segmentOf(username)}`]}
      notice={`${username} was deleted.`}
    />
  </>
)

interface UserFormProps {
  /** Creating the first user turns authentication on, so the form also asks about anonymous clients. */
  readonly isFirst: boolean
  readonly onSend: (fields: FormData) => Promise<unknown>
}

const UserForm = ({ isFirst, onSend }: UserFormProps) => (
  <DialogForm text="Create user" submitLabel="Create" isPrimary onSend={onSend}>
    <Field name="username" label="User name" isRequired />
    <Field name="password" label="Password" type="password" isRequired />
    <Field name="tags" label="Tags" note={TAGS_NOTE} />
    <CheckField name="superuser" label="Superuser (bypasses ACL rules)" />
    <CheckField name="link" label="May link an edge to this cluster" />
    {isFirst && (
      <SelectField
        name="anonymous"
        label="This is the first user. Allow anonymous clients?"
        options={[
          ['allow', 'Keep allowing them'],
          ['refuse', 'Reject and disconnect them'],
        ]}
      />
    )}
  </DialogForm>
)

/** The admin and cluster ports. Every other listener accepts clients. */
const INTERNAL_LISTENER = /^(https?|grpc) /
const LOOPBACK = / (127(\.\d+){3}|\[::1\]|localhost):\d+/

/** Empty state of the user list. Warns if a client listener is reachable from other machines. */
function NoUsers({ api }: { readonly api: AdminApi }) {
  const nodes = usePolled('listeners', 10_000, () => api.get<ListResponse<ClusterMember>>('/nodes'))
  return <>There are no users. {exposureOf(nodes.value?.data ?? [])}</>
}

function exposureOf(nodes: readonly ClusterMember[]): string {
  const listeners = nodes.flatMap(({ addresses = [] }) => addresses).filter((address) => !INTERNAL_LISTENER.test(address))
  const exposed = new Set(listeners.filter((address) => !LOOPBACK.test(address)))
  if (exposed.size > 0)
    return `Other machines can reach ${[...exposed].join(', ')}. Where anonymous clients are allowed, anyone may connect.`
  return listeners.length > 0 && nodes.every(({ answers }) => answers) ? 'Listeners accept connections from this machine only.' : ''
}
