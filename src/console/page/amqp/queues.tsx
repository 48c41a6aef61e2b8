// SPDX-License-Identifier: Apache-2.0
// All AMQP queues, with their depth and rates.
import { queryOf } from '../../api/admin-api.ts'
import type { AmqpQueue } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { DialogForm, Field, textIn } from '../../component/dialog-form.tsx'
import { formatCount, formatRate } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { ArgumentsField, argumentsIn } from './arguments.tsx'
import { type QueueRates, useQueueRates } from './use-queue-rates.ts'
import { apiPath, resourceKey, resourceLink, useVhosts, VhostField, VhostFilter, vhostColumns } from './vhost.tsx'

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
  const create = async (fields: FormData): Promise<void> => {
    const [vhost, name] = [String(fields.get('vhost')), textIn(fields, 'name')]
    if (name !== undefined) await requireUnusedName(api, `The queue '${name}'`, { path: apiPath('queues', { vhost, name }) })
    const body = { name, arguments: argumentsIn(fields) }
    const queue = await api.send<AmqpQueue>('POST', `/amqp/queues${queryOf({ vhost })}`, body)
    location.hash = resourceLink('queues', queue)
  }
  const total = page.value?.meta.total
  return (
    <>
      <Title text="Queues" note={total !== undefined && `${formatCount(total)} ${filter.sort === 'depth' ? 'with messages' : 'in total'}`}>
        {hasRole(role, 'operator') && (
          <DialogForm text="Create a queue" submitLabel="Create" isPrimary onSend={create}>
            <VhostField vhosts={vhosts} route={route} />
            <Field name="name" label="Name" placeholder="orders" isRequired />
            <ArgumentsField example="x-message-ttl=60000" />
          </DialogForm>
        )}
      </Title>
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
