// SPDX-License-Identifier: Apache-2.0
// All AMQP exchanges.
import type { AmqpExchange } from '../../api/types.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { List } from '../../component/list.tsx'
import { Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Outcome, Title } from '../../component/title.tsx'
import { ResourceForm } from '../../resource/resource-form.tsx'
import { useEditor } from '../../resource/use-editor.ts'
import type { PageProps } from '../page.ts'
import { inVhost, resourceKey, resourceLink, useVhosts, VhostFilter, vhostColumns } from './vhost.tsx'

export const featuresOf = ({ durable, autoDelete, internal }: AmqpExchange): string =>
  [durable ? 'durable' : 'transient', autoDelete && 'auto-delete', internal && 'internal'].filter(Boolean).join(', ')

const NAME_COLUMN: Column<AmqpExchange> = {
  title: 'Exchange',
  kind: 'name',
  render: (exchange) => <a href={resourceLink('exchanges', exchange)}>{exchange.name}</a>,
}
const COLUMNS: readonly Column<AmqpExchange>[] = [
  { title: 'Type', render: ({ type }) => type },
  { title: 'Features', isWide: true, render: featuresOf },
]

export function ExchangesPage({ api, role, route }: PageProps) {
  const { path, query } = route
  const vhosts = useVhosts(api)
  const filter = { contains: searchTextOf(query, 'name', true), vhost: query.get('vhost') ?? undefined }
  const page = usePagedList<AmqpExchange>(api, '/amqp/exchanges', filter, query)
  const editor = useEditor({ api, role }, page.refresh)
  return (
    <>
      <Title text="Exchanges" note="Bind a queue to amq.topic to receive MQTT and Kafka messages">
        <ResourceForm<AmqpExchange>
          {...inVhost(vhosts, route, { type: 'direct' })}
          editor={editor}
          resource="exchanges"
          text="Create an exchange"
          submitLabel="Create"
          onSaved={(saved) => location.assign(resourceLink('exchanges', saved))}
        />
      </Title>
      <Outcome of={editor.actions} />
      <Search path={path} params={query} by={[['name', 'Name']]}>
        <VhostFilter vhosts={vhosts} route={route} />
      </Search>
      <List<AmqpExchange>
        label="Exchanges"
        page={page}
        keyOf={resourceKey}
        columns={[NAME_COLUMN, ...vhostColumns(vhosts), ...COLUMNS]}
        empty="No matching exchanges."
        path={path}
        params={query}
      />
    </>
  )
}
