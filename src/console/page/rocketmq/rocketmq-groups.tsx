// SPDX-License-Identifier: Apache-2.0
// Lists RocketMQ consumer groups with their lag.
import type { RocketmqGroupSummary } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatCount, formatLag } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

export const LAG_COLUMNS: readonly Column<Pick<RocketmqGroupSummary, 'lag' | 'isLagEstimated' | 'inFlight'>>[] = [
  { title: 'In flight', kind: 'number', isWide: true, render: ({ inFlight }) => formatCount(inFlight) },
  { title: 'Lag', kind: 'number', render: (row) => <span class={row.lag > 0 ? 'warn' : ''}>{formatLag(row)}</span> },
]

const COLUMNS: readonly Column<RocketmqGroupSummary>[] = [
  { title: 'Group', kind: 'name', render: ({ name }) => <a href={linkTo(['rocketmq-groups', name])}>{name}</a> },
  { title: 'Topics', kind: 'text', isWide: true, render: ({ topics }) => topics.join(', ') },
  { title: 'Consumers', kind: 'number', render: ({ consumerCount }) => formatCount(consumerCount) },
  ...LAG_COLUMNS,
]

export function RocketmqGroupsPage({ api, route: { path, query } }: PageProps) {
  const page = usePagedList<RocketmqGroupSummary>(api, '/rocketmq/groups', {}, query)
  const empty = 'There are no RocketMQ groups. A group appears when its first consumer connects to rocketmq.port.'
  return (
    <>
      <Title text="RocketMQ groups" note="Lag counts unacknowledged messages, including those in flight" />
      <List label="RocketMQ groups" page={page} keyOf={({ name }) => name} columns={COLUMNS} empty={empty} path={path} params={query} />
    </>
  )
}
