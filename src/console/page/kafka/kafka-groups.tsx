// SPDX-License-Identifier: Apache-2.0
// Lists Kafka consumer groups with their state and lag.

import type { KafkaGroupSummary } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatCount, formatLag } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

export const STATE_LABELS: Readonly<Record<KafkaGroupSummary['state'], string>> = {
  Empty: 'no members',
  PreparingRebalance: 'rebalancing',
  CompletingRebalance: 'rebalancing',
  Reconciling: 'rebalancing',
  Stable: 'stable',
}

const TOPICS_SHOWN = 3

const COLUMNS: readonly Column<KafkaGroupSummary>[] = [
  { title: 'Group', kind: 'name', render: ({ name }) => <a href={linkTo(['kafka-groups', name])}>{name}</a> },
  {
    title: 'Topics',
    isWide: true,
    render: ({ topics }) =>
      topics.slice(0, TOPICS_SHOWN).join(', ') + (topics.length > TOPICS_SHOWN ? ` and ${topics.length - TOPICS_SHOWN} more` : ''),
  },
  {
    title: 'State',
    render: ({ state }) => <span class={state === 'Empty' ? 'muted' : state === 'Stable' ? '' : 'warn'}>{STATE_LABELS[state]}</span>,
  },
  { title: 'Members', kind: 'number', isWide: true, render: ({ memberCount }) => formatCount(memberCount) },
  { title: 'Lag', kind: 'number', render: (row) => <span class={row.lag > 0 ? 'warn' : ''}>{formatLag(row)}</span> },
]

export const KafkaGroupsPage = ({ api, route }: PageProps) => (
  <>
    <Title text="Consumer groups" note="Lag is the end offset minus the committed offset, summed over partitions" />
    <KafkaGroupList api={api} route={route} />
  </>
)

/** With `topic`, lists only the groups that have committed offsets for that topic. */
export function KafkaGroupList({ api, route: { path, query }, topic }: Pick<PageProps, 'api' | 'route'> & { readonly topic?: string }) {
  const page = usePagedList<KafkaGroupSummary>(api, '/kafka/groups', { topic }, query)
  const empty = topic === undefined ? 'There are no consumer groups.' : 'No consumer group has offsets in this topic.'
  return <List label="Consumer groups" page={page} keyOf={({ name }) => name} columns={COLUMNS} empty={empty} path={path} params={query} />
}
