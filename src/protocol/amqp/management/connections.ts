// SPDX-License-Identifier: Apache-2.0
// Routes that list, show and close the AMQP connections of all brokers.
import { hostOf, portOf } from '#base/address'
import type { ConnectionSummary } from '../admin/brokers.ts'
import { eachRow, list, type Row, show } from './listing.ts'
import { nodeName } from './overview.ts'
import { noContent, notAuthorised, notFound } from './reply.ts'
import { type ManagementRequest, READ, type Route } from './route.ts'

const ONE = { path: '/connections/:name', tag: 'management' } as const

export const connectionRoutes: readonly Route[] = [
  { ...READ, path: '/connections', handle: listConnections },
  { ...READ, path: '/vhosts/:vhost/connections', handle: listConnections },
  { ...READ, ...ONE, handle: async (request) => show(request, connectionRow(await findConnection(request))) },
  {
    ...ONE,
    method: 'DELETE',
    role: 'operator',
    handle: async (request) => {
      const { deps, caller, raw } = request
      const connection = await findConnection(request, !caller.meets({ role: 'operator', tag: 'administrator' }))
      await deps.brokers.close(connection, raw.headers.get('x-reason') ?? 'Closed via management plugin')
      return noContent()
    },
  },
]

async function listConnections(request: ManagementRequest): Promise<Response> {
  const { deps, caller, params } = request
  const only = params['vhost'] === undefined ? undefined : request.vhost()
  return await list(request, {
    items: caller.connections === undefined ? [] : await deps.brokers.connections(caller.connections),
    isVisible: ({ vhost }) => (only ?? vhost) === vhost,
    keyOf: ({ name }) => name,
    nameOf: ({ name }) => name,
    rowsOf: eachRow(connectionRow),
  })
}

async function findConnection(request: ManagementRequest, mustBeOwn = request.caller.connections?.user !== undefined) {
  const { deps, caller } = request
  const name = request.param('name')
  const [connection] = await deps.brokers.connections({ name })
  if (connection === undefined) throw notFound(`there is no connection '${name}'`)
  if (mustBeOwn && connection.user !== caller.name) throw notAuthorised('the connection belongs to another user')
  return connection
}

const connectionRow = (connection: ConnectionSummary): Row => ({
  name: connection.name,
  node: nodeName(connection.node),
  vhost: connection.vhost,
  user: connection.user,
  type: 'network',
  protocol: 'AMQP 0-9-1',
  state: connection.isBlocked ? 'blocked' : 'running',
  ssl: connection.isTls,
  peer_host: hostOf(connection.peer),
  peer_port: portOf(connection.peer),
  host: hostOf(connection.local),
  port: portOf(connection.local),
  channels: connection.channels,
  connected_at: connection.connectedAtMs,
  user_provided_name: connection.clientName,
  client_properties: { connection_name: connection.clientName, product: connection.product },
})
