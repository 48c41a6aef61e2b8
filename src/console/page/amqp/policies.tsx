// SPDX-License-Identifier: Apache-2.0
// All AMQP policies and operator policies.
import type { AmqpPolicy } from '../../api/types.ts'
import type { Column } from '../../component/table.tsx'
import { ResourcePage, summaryOf } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'
import { inVhost, useVhosts, VhostFilter, vhostColumns } from './vhost.tsx'

const APPLY_TO = {
  all: 'All',
  queues: 'Queues and streams',
  classic_queues: 'Classic queues',
  quorum_queues: 'Quorum queues',
  streams: 'Streams',
  exchanges: 'Exchanges',
} satisfies Record<AmqpPolicy['applyTo'], string>

const NAME_COLUMN: Column<AmqpPolicy> = {
  title: 'Policy',
  kind: 'text',
  render: ({ name, operator }) => (
    <>
      {name} {operator && <span class="muted">operator</span>}
    </>
  ),
}
const COLUMNS: readonly Column<AmqpPolicy>[] = [
  { title: 'Pattern', kind: 'text', render: ({ pattern }) => <code>{pattern}</code> },
  { title: 'Applies to', isWide: true, render: ({ applyTo }) => APPLY_TO[applyTo] },
  { title: 'Priority', kind: 'number', isWide: true, render: ({ priority }) => String(priority) },
  { title: 'Definition', kind: 'text', render: ({ definition }) => <code>{summaryOf(definition)}</code> },
]

export function PoliciesPage(props: PageProps) {
  const { api, route } = props
  const vhosts = useVhosts(api)
  return (
    <ResourcePage<AmqpPolicy>
      {...props}
      resource="policies"
      title="Policies"
      note="The matching policy with the highest priority applies"
      tools={<VhostFilter vhosts={vhosts} route={route} />}
      filter={{ vhost: route.query.get('vhost') ?? undefined }}
      columns={[NAME_COLUMN, ...vhostColumns(vhosts), ...COLUMNS]}
      empty="There are no policies."
      form={{ primary: ['vhost', 'name', 'pattern', 'applyTo', 'definition', 'priority', 'operator'] }}
      addition={{ ...inVhost(vhosts, route), text: 'Add a policy', submitLabel: 'Save' }}
      deletion={() => ({ explanation: 'Its queues and exchanges get the next matching policy, if there is one.' })}
    />
  )
}
