// SPDX-License-Identifier: Apache-2.0
// Lists ACL rules in evaluation order, and lets admins edit them.
import type { Rule } from '../../api/types.ts'
import type { Column } from '../../component/table.tsx'
import { ResourcePage } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'

const COLUMNS: readonly Column<Rule>[] = [
  { title: 'Rule', render: ({ name }) => name },
  { title: 'Order', kind: 'number', isWide: true, render: ({ order }) => order ?? '' },
  { title: 'Permission', render: ({ permission }) => <b class={permission === 'deny' ? 'bad' : 'good'}>{permission}</b> },
  { title: 'Action', kind: 'text', render: ({ action, topics }) => actionText(action, topics) },
  { title: 'Applies to', kind: 'text', render: (rule) => conditionsText(rule) },
]

export const Rules = (props: PageProps) => (
  <ResourcePage
    {...props}
    resource="acl-rules"
    title="Rules"
    isTab
    note="The first matching rule applies."
    columns={COLUMNS}
    empty="There are no rules: security.acl_default applies to all requests."
    form={{ primary: ['name', 'permission', 'action', 'topics', 'users', 'order'] }}
    addition={{ text: 'Add rule', submitLabel: 'Save', preset: { permission: 'allow', action: 'all' } }}
    deletion={() => ({
      explanation: 'This takes effect immediately. Clients with a subscription that is no longer allowed are disconnected.',
    })}
  />
)

const actionText = (action = 'all', topics: readonly string[] = []) => (
  <>
    {action === 'all' ? 'publish and subscribe' : action} <code>{topics.length === 0 ? 'all topics' : topics.join(', ')}</code>
  </>
)

function conditionsText(rule: Rule): string {
  const { users, groups, userRegex, anonymous, listeners, clientIds, clientIdRegex, exactFilters, ip, qos, retain } = rule
  const conditions = [
    users && `user ${users.join(', ')}`,
    groups && `group ${groups.join(', ')}`,
    anonymous !== undefined && (anonymous ? 'anonymous clients' : 'authenticated clients'),
    listeners && `on listener ${listeners.join(', ')}`,
    clientIds && `client ${clientIds.join(', ')}`,
    userRegex !== undefined && `user matches ${userRegex}`,
    clientIdRegex !== undefined && `client matches ${clientIdRegex}`,
    exactFilters && `filter is exactly ${exactFilters.join(', ')}`,
    ip && `from ${ip.join(', ')}`,
    qos && `at QoS ${qos.join(', ')}`,
    retain !== undefined && (retain ? 'retained' : 'not retained'),
  ].filter((condition) => typeof condition === 'string')
  return conditions.length === 0 ? 'all clients' : conditions.join('; ')
}
