// SPDX-License-Identifier: Apache-2.0
// Lists and edits the RabbitMQ permissions of users.
import type { Permission, TopicPermission } from '../../api/types.ts'
import { type Column, Table } from '../../component/table.tsx'
import { DeleteButton, ResourceForm } from '../../resource/resource-form.tsx'
import type { Editor } from '../../resource/use-editor.ts'

interface UserProps {
  readonly editor: Editor
  readonly username: string
}

const Pattern = ({ of }: { readonly of: string }) => (of === '' ? <i>nothing</i> : <code>{of}</code>)

/** The patterns start empty, so that saving the form as it opens grants nothing. */
export const PermissionForm = ({ editor, username }: UserProps) => (
  <ResourceForm
    editor={editor}
    resource="permissions"
    text="Set permissions"
    submitLabel="Save"
    isPrimary={false}
    preset={{ username, vhost: '/' }}
    hidden={['username']}
    header={<p>In every protocol, {username} may then do only what its permissions grant. Enter .* to grant everything.</p>}
    notice={({ vhost = '/' }) => `The permissions of ${username} in ${vhost} were set.`}
  />
)

export const LiftButton = ({ editor, username }: UserProps) => (
  <DeleteButton
    editor={editor}
    resource="restrictions"
    item={{ username }}
    text="Lift"
    question={`Lift the restriction of ${username}?`}
    explanation="All its permissions will be deleted, and only ACL rules will apply to it."
    notice={`Only ACL rules apply to ${username}.`}
  />
)

interface PermissionTablesProps {
  readonly editor: Editor
  readonly permissions: readonly Permission[]
  readonly topicPermissions: readonly TopicPermission[]
}

export function PermissionTables({ permissions, topicPermissions, editor }: PermissionTablesProps) {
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
    { title: '', render: (permission) => <PermissionButtons editor={editor} of={permission} /> },
  ]
  const topicColumns: readonly Column<TopicPermission>[] = [
    ...owner,
    { title: 'Exchange', kind: 'text', render: ({ exchange }) => exchange },
    ...patterns,
    { title: '', render: (permission) => <TopicPermissionButtons editor={editor} of={permission} /> },
  ]
  return (
    <>
      {permissions.length > 0 && (
        <>
          <div class="line">
            <h2>RabbitMQ permissions</h2>
            <ResourceForm editor={editor} resource="topic-permissions" isPrimary={false} />
          </div>
          <Table label="Permissions" entries={permissions} keyOf={keyOf} columns={columns} />
        </>
      )}
      {topicPermissions.length > 0 && (
        <>
          <h2>Topic permissions</h2>
          <Table label="Topic permissions" entries={topicPermissions} keyOf={keyOf} columns={topicColumns} />
        </>
      )}
    </>
  )
}

const keyOf = ({ username, vhost, exchange }: Partial<TopicPermission>): string => JSON.stringify([username, vhost, exchange])

const PermissionButtons = ({ editor, of }: { readonly editor: Editor; readonly of: Permission }) => (
  <span class="line">
    <ResourceForm
      editor={editor}
      resource="permissions"
      item={of}
      notice={() => `The permissions of ${of.username} in ${of.vhost} were set.`}
    />
    <DeleteButton
      editor={editor}
      resource="permissions"
      item={of}
      text="Revoke"
      question={`Revoke the permissions of ${of.username} in ${of.vhost}?`}
      explanation="Its connections to this virtual host will be closed. The user stays restricted, and without permissions may do nothing. To let ACL rules decide again, choose Lift instead."
      notice={`${of.username} has no permissions in ${of.vhost}.`}
    />
  </span>
)

const TopicPermissionButtons = ({ editor, of }: { readonly editor: Editor; readonly of: TopicPermission }) => (
  <span class="line">
    <ResourceForm editor={editor} resource="topic-permissions" item={of} />
    <DeleteButton editor={editor} resource="topic-permissions" item={of} />
  </span>
)
