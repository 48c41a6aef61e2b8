// SPDX-License-Identifier: Apache-2.0
// All AMQP queues, with their depth and rates.
import type { AmqpQueue } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { formatCount, formatRate } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { ResourceForm } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import type { PageProps } from '../page.ts'
import { type QueueRates, useQueueRates } from './use-queue-rates.ts'
import { inVhost, resourceKey, resourceLink, useVhosts, VhostFilter, vhostColumns } from './vhost.tsx'

const ORDERS = [
  ['name', 'By name'],
  ['depth', 'Deepest first'],
] as const

const countText = (count: number | undefined): string => (count === undefined ? '–' : formatCount(count))

const NAME_COLUMN: Column<AmqpQueue> = {
  title: 'Queue',
  kind: 'name',
  render: (queue) => <a href={resourceLink('queues', queue)}>{queue.name}</a>,
}
const COLUMNS: readonly Column<AmqpQueue>[] = [
  { title: 'Type', isWide: true, render: ({ type, storage }) => (storage === 'memory' ? `${type}, in memory` : type) },
  { title: 'Ready', kind: 'number', render: ({ stats }) => countText(stats?.ready) },
  { title: 'Unacked', kind: 'number', render: ({ stats }) => countText(stats?.unacked) },
  { title: 'Consumers', kind: 'number', isWide: true, render: ({ stats }) => countText(stats?.consumers) },
]

export function QueuesPage({ api, role, route }: PageProps) {
  const { path, query } = route
  const vhosts = useVhosts(api)
  const filter = {
    contains: searchTextOf(query, 'name', true),
    vhost: query.get('vhost') ?? undefined,
    sort: query.get('sort') ?? undefined,
  }
  const page = usePagedList<AmqpQueue>(api, '/amqp/queues', filter, query)
  const ratesOf = useQueueRates(page.value?.data)
  const rateColumn = (title: string, rate: keyof QueueRates): Column<AmqpQueue> => ({
    title,
    kind: 'number',
    isWide: true,
    render: (queue) => {
      const rates = ratesOf(queue)
      return rates ? `${formatRate(rates[rate])}/s` : '–'
    },
  })
  const editor = useEditor({ api, role }, page.refresh)
  const total = page.value?.meta.total
  return (
    <>
      <Title text="Queues" note={total !== undefined && `${formatCount(total)} ${filter.sort === 'depth' ? 'with messages' : 'in total'}`}>
        <ResourceForm<AmqpQueue>
          {...inVhost(vhosts, route)}
          editor={editor}
          resource="queues"
          text="Create a queue"
          submitLabel="Create"
          onSaved={(saved) => location.assign(resourceLink('queues', saved))}
        />
      </Title>
      <Outcome of={editor.actions} />
      <Search path={path} params={query} by={[['name', 'Name']]}>
        <VhostFilter vhosts={vhosts} route={route} />
        <FilterSelect path={path} params={query} name="sort" label="Order" options={ORDERS} />
      </Search>
      <List<AmqpQueue>
        label="Queues"
        page={page}
        keyOf={resourceKey}
        columns={[
          NAME_COLUMN,
          ...vhostColumns(vhosts),
          ...COLUMNS,
          rateColumn('Published', 'published'),
          rateColumn('Delivered', 'delivered'),
        ]}
        empty={query.size === 0 ? 'There are no queues. AMQP clients can connect once amqp.port is set.' : 'No matching queues.'}
        path={path}
        params={query}
      />
    </>
  )
}
