// SPDX-License-Identifier: Apache-2.0
// The searchable list of connected clients, with one table for each protocol.

import type { Client, Connection, ConnectionTotals } from '../../api/types.ts'
import { type ListFilter, usePagedList } from '../../api/use-paged-list.ts'
import { usePolled } from '../../api/use-polled.ts'
import { formatCount, formatRate, formatSince } from '../../component/format.ts'
import { List } from '../../component/list.tsx'
import { inProtocolOrder, protocolLabel } from '../../component/protocol.ts'
import { FilterSelect, Search, searchTextOf } from '../../component/search.tsx'
import type { Column } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'
import { nameOf } from './connection.tsx'

const PATH = ['clients']
const COLUMNS: readonly Column<Client>[] = [
  {
    title: 'Client id',
    kind: 'name',
    render: ({ clientId }) => (
      <a href={linkTo(['clients', clientId])} title={clientId}>
        {clientId}
      </a>
    ),
  },
  { title: 'User', isWide: true, render: ({ username }) => username ?? <span class="muted">none</span> },
  { title: 'Address', isWide: true, render: ({ address }) => address },
  { title: 'Connected', render: ({ connectedAt }) => formatSince(connectedAt) },
  { title: 'Subscriptions', kind: 'number', isWide: true, render: ({ subscriptions }) => formatCount(subscriptions) },
  { title: 'In /s', kind: 'number', render: ({ messages }) => formatRate(messages.receivedRate) },
  { title: 'Out /s', kind: 'number', render: ({ messages }) => formatRate(messages.sentRate) },
  { title: 'Unacknowledged', kind: 'number', isWide: true, render: ({ inFlight }) => formatCount(inFlight.out) },
  { title: 'Node', kind: 'number', isWide: true, render: ({ node }) => node },
]

const CONNECTION_COLUMNS: readonly Column<Connection>[] = [
  {
    title: 'Client id',
    kind: 'name',
    render: (connection) => (
      <a href={linkTo(['connections', connection.id])} title={nameOf(connection)}>
        {nameOf(connection)}
      </a>
    ),
  },
  { title: 'User', isWide: true, render: ({ username }) => username ?? <span class="muted">none</span> },
  { title: 'Address', isWide: true, render: ({ address }) => address },
  { title: 'Connected', render: ({ connectedAt }) => formatSince(connectedAt) },
  { title: 'Listener', isWide: true, render: ({ listener }) => listener },
  { title: 'Total in', kind: 'number', render: ({ messages }) => (messages ? formatCount(messages.received) : '–') },
  { title: 'Total out', kind: 'number', render: ({ messages }) => (messages ? formatCount(messages.sent) : '–') },
  { title: 'Node', kind: 'number', isWide: true, render: ({ node }) => node },
]
const POLL_MS = 5000

/** A page cursor belongs to one table, so turning a page also selects the protocol of that table. */
function withProtocol(query: URLSearchParams, protocol: string): URLSearchParams {
  const changed = new URLSearchParams(query)
  changed.set('protocol', protocol)
  return changed
}

export function ClientsPage({ api, route: { query } }: PageProps) {
  const filter = {
    clientId: searchTextOf(query, 'clientId', true),
    username: searchTextOf(query, 'username'),
    address: searchTextOf(query, 'address'),
    listener: searchTextOf(query, 'listener'),
  }
  const page = usePagedList<Client>(api, '/clients', filter, query)
  const mqttCount = page.value?.meta.total ?? 0
  const counts = usePolled('/stats/connections', POLL_MS, () => api.get<ConnectionTotals>('/stats/connections')).value?.protocols ?? {}
  const selected = query.get('protocol') ?? (query.has('after') ? 'mqtt' : undefined)
  const isShown = (protocol: string): boolean => selected === undefined || selected === protocol
  const others = inProtocolOrder(Object.keys(counts)).filter(
    (protocol) => protocol !== 'mqtt' && (counts[protocol] !== 0 || protocol === selected),
  )
  const total = others.reduce((sum, protocol) => sum + (counts[protocol] ?? 0), mqttCount)
  const showsMqtt = selected === 'mqtt' || (selected === undefined && (mqttCount > 0 || others.length === 0))
  const choices = ['mqtt', ...others].map((protocol) => [protocol, protocolLabel(protocol)] as const)
  return (
    <>
      <Title text="Clients" note={page.value && `${formatCount(total)} connected`} />
      <Search
        path={PATH}
        params={query}
        by={[
          ['clientId', 'Client id contains'],
          ['username', 'User is'],
          ['address', 'Address is'],
          ['listener', 'Listener is'],
        ]}
      >
        {others.length > 0 && (
          <FilterSelect path={PATH} params={query} name="protocol" label="Protocol" options={[['', 'All protocols'], ...choices]} />
        )}
      </Search>
      {others.length > 0 && showsMqtt && <h2>MQTT</h2>}
      {showsMqtt && (
        <List
          label="Clients"
          page={page}
          keyOf={({ clientId }) => clientId}
          columns={COLUMNS}
          empty={
            mqttCount === 0
              ? `No ${others.length > 0 ? 'MQTT ' : ''}client is connected.`
              : 'No connected client matches. Offline clients are listed under Sessions.'
          }
          path={PATH}
          params={withProtocol(query, 'mqtt')}
        />
      )}
      {others.filter(isShown).map((protocol) => (
        <Connections key={protocol} api={api} protocol={protocol} filter={filter} query={withProtocol(query, protocol)} />
      ))}
    </>
  )
}

interface ConnectionsProps extends Pick<PageProps, 'api'> {
  readonly protocol: string
  readonly filter: ListFilter
  readonly query: URLSearchParams
}

/** The table of a protocol without sessions, whose clients may open several connections under one client id. */
function Connections({ api, protocol, filter, query }: ConnectionsProps) {
  const page = usePagedList<Connection>(api, '/connections', { ...filter, protocol }, query)
  return (
    <>
      <h2>{protocolLabel(protocol)}</h2>
      <List
        label={`${protocolLabel(protocol)} connections`}
        page={page}
        keyOf={({ id }) => id}
        columns={CONNECTION_COLUMNS}
        empty="No connection matches."
        path={PATH}
        params={query}
      />
    </>
  )
}
