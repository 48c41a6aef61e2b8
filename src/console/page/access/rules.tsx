// SPDX-License-Identifier: Apache-2.0
// Lists ACL rules in evaluation order, and lets admins edit them.

import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, Rule } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { SHOWN_MAX, TruncationNotice } from '../../component/truncation-notice.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'
import { RuleForm } from './rule-form.tsx'

export function Rules({ api, role }: PageProps) {
  const rules = usePolled('rules', 10_000, () => api.get<ListResponse<Rule>>(`/rules?limit=${SHOWN_MAX}`))
  const actions = useActionRunner(() => rules.refresh())
  const isAdmin = hasRole(role, 'admin')
  const all = (rules.value?.data ?? []).map((rule, at) => ({ ...rule, at }))
  const columns: readonly Column<Rule & { readonly at: number }>[] = [
    { title: 'Rule', render: ({ name }) => name ?? <span class="muted">configuration file</span> },
    { title: 'Order', kind: 'number', isWide: true, render: ({ order }) => order ?? '' },
    { title: 'Permission', render: ({ permission }) => <b class={permission === 'deny' ? 'bad' : 'good'}>{permission}</b> },
    { title: 'Action', kind: 'text', render: ({ action, topics }) => actionText(action, topics) },
    { title: 'Applies to', kind: 'text', render: (rule) => conditionsText(rule) },
    ...(isAdmin
      ? [
          {
            title: '',
            render: ({ name, at }: (typeof all)[number]) =>
              name !== undefined && (
                <div class="line">
                  <RuleForm api={api} actions={actions} rule={rules.value?.data[at]} />
                  <ConfirmedButton
                    text="Delete"
                    question={`Delete the rule ${name}?`}
                    explanation="This takes effect immediately. Clients with a subscription that is no longer allowed are disconnected."
                    api={api}
                    actions={actions}
                    change={['DELETE', `/rules/${segmentOf(name)}`]}
                    notice={`Rule ${name} was deleted.`}
                  />
                </div>
              ),
          },
        ]
      : []),
  ]
  return (
    <>
      <div class="line">
        {isAdmin && <RuleForm api={api} actions={actions} />}
        <span class="muted">The first matching rule applies.</span>
      </div>
      <Outcome of={actions} />
      <Failure of={rules.failure} />
      {all.length > 0 && <Table label="Rules" entries={all} keyOf={({ at, name }) => name ?? at} columns={columns} />}
      <TruncationNotice of={rules.value} />
      {rules.value && all.length === 0 && (
        <p class="empty">
          There are no rules: <code>security.acl_default</code> applies to all requests.
        </p>
      )}
    </>
  )
}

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
