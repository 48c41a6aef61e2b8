// SPDX-License-Identifier: Apache-2.0
// All AMQP exchanges.
import { queryOf } from '../../api/admin-api.ts'
import type { AmqpExchange } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { usePagedList } from '../../api/use-paged-list.ts'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import { List } from '../../component/list.tsx'
import { Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { ArgumentsField, argumentsIn } from './arguments.tsx'
import { apiPath, resourceKey, resourceLink, useVhosts, VhostField, VhostFilter, vhostColumns } from './vhost.tsx'

const TYPES = ['direct', 'fanout', 'topic', 'headers', 'x-consistent-hash', 'x-delayed-message'].map((type) => [type, type] as const)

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
  const create = async (fields: FormData): Promise<void> => {
    const [vhost, name] = [String(fields.get('vhost')), textIn(fields, 'name')]
    if (name !== undefined) await requireUnusedName(api, `The exchange '${name}'`, { path: apiPath('exchanges', { vhost, name }) })
    const body = { name, type: textIn(fields, 'type'), arguments: argumentsIn(fields) }
    const exchange = await api.send<AmqpExchange>('POST', `/amqp/exchanges${queryOf({ vhost })}`, body)
    location.hash = resourceLink('exchanges', exchange)
  }
  return (
    <>
      <Title text="Exchanges" note="Bind a queue to amq.topic to receive MQTT and Kafka messages">
        {hasRole(role, 'operator') && (
          <DialogForm text="Create an exchange" submitLabel="Create" isPrimary onSend={create}>
            <VhostField vhosts={vhosts} route={route} />
            <Field name="name" label="Name" placeholder="events" isRequired />
            <SelectField name="type" label="Type" options={TYPES} />
            <ArgumentsField example="alternate-exchange=unrouted" />
          </DialogForm>
        )}
      </Title>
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
