// SPDX-License-Identifier: Apache-2.0
// Lists and edits the users that clients authenticate as.
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { ClusterMember, ListResponse, Permission, TopicPermission, User } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { Search, searchTextOf } from '../../component/search.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { SHOWN_MAX, TruncationNotice } from '../../component/truncation-notice.tsx'
import { DeleteButton, ResourceForm } from '../../resource/resource-form.tsx'
import { type Editor, useEditor } from '../../resource/use-editor.ts'
import type { PageProps } from '../page.ts'
import { LiftButton, PermissionForm, PermissionTables } from './permissions.tsx'

const FOR_IMPORTS = ['passwordHash', 'secondHash', 'signingKey']
const FIELD_ORDER = ['username', 'password', 'allowAnonymous', 'superuser', 'link', 'tags']
const TAGS = { description: "For RabbitMQ's management API: management, policymaker, monitoring or administrator." }
const NEW_PASSWORD = { title: 'New password', description: "Empty keeps the password. A new one disconnects the user's clients." }

export function Users({ api, role, route: { query } }: PageProps) {
  const username = searchTextOf(query, 'name', true)
  const path = `/users${queryOf({ username, limit: SHOWN_MAX })}`
  const users = usePolled(path, 10_000, () => api.get<ListResponse<User>>(path))
  const granted = usePolled(`permissions ${path}`, 10_000, () => loadPermissions(api, username))
  const editor = useEditor({ api, role }, () => {
    users.refresh()
    granted.refresh()
  })
  const found = users.value?.data ?? []
  const isFirst = api.tenant === undefined && username === undefined && users.value?.data.length === 0
  const columns: readonly Column<User>[] = [
    { title: 'User', kind: 'text', render: ({ username }) => username },
    {
      title: 'Permissions',
      render: ({ superuser, restricted }) => (superuser ? <b>superuser</b> : restricted ? 'per RabbitMQ permissions' : 'per ACL rules'),
    },
    { title: 'Tags', kind: 'text', isWide: true, render: ({ tags }) => tags.join(', ') },
    { title: 'Source', isWide: true, render: ({ source }) => (source === 'file' ? 'configuration file' : 'cluster') },
    { title: '', render: (user) => <UserButtons editor={editor} user={user} /> },
  ]
  return (
    <>
      <Search path={['access']} params={query} by={[['name', 'User name contains']]}>
        <ResourceForm
          editor={editor}
          resource="users"
          text="Create user"
          submitLabel="Create"
          primary={FIELD_ORDER}
          hidden={isFirst ? FOR_IMPORTS : [...FOR_IMPORTS, 'allowAnonymous']}
          schemas={{ tags: TAGS }}
          required={['password', 'allowAnonymous']}
        />
      </Search>
      <Outcome of={editor.actions} />
      <Failure of={users.failure ?? granted.failure} />
      {found.length > 0 && (
        <Table label="Users" entries={found} keyOf={({ username, source }) => `${source} ${username}`} columns={columns} />
      )}
      <TruncationNotice of={users.value} />
      {users.value && found.length === 0 && <p class="empty">{username === undefined ? noUsersIn(api) : 'No matching users.'}</p>}
      {granted.value && (
        <PermissionTables
          editor={editor}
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

const UserButtons = ({ editor, user }: { readonly editor: Editor; readonly user: User }) => (
  <span class="line">
    {!user.superuser && <PermissionForm editor={editor} username={user.username} />}
    {user.restricted && <LiftButton editor={editor} username={user.username} />}
    {user.source === 'cluster' && (
      <>
        <ResourceForm
          editor={editor}
          resource="users"
          item={user}
          primary={FIELD_ORDER}
          hidden={FOR_IMPORTS}
          schemas={{ password: NEW_PASSWORD, tags: TAGS }}
        />
        <DeleteButton
          editor={editor}
          resource="users"
          item={user}
          explanation="Its permissions will be deleted, and its clients disconnected."
        />
      </>
    )}
  </span>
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
