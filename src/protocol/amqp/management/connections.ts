// SPDX-License-Identifier: Apache-2.0
// Routes that list, show and close the AMQP connections of all brokers.
import { hostOf, portOf } from '#base/address'
import type { ConnectionSummary } from '../admin/brokers.ts'
import { eachRow, list, type Row, show } from './listing.ts'
import { nodeName } from './nodes.ts'
import { FOREIGN_OBJECT, noContent, notAuthorised, notFound } from './reply.ts'
import { type ManagementRequest, READ, type Route } from './route.ts'

const ONE = { path: '/connections/:name', tag: 'management' } as const
const OF_USER = { path: '/connections/username/:user', tag: 'management' } as const
const CLOSE = { method: 'DELETE', role: 'operator' } as const

export const connectionRoutes: readonly Route[] = [
  { ...READ, path: '/connections', handle: listConnections },
  { ...READ, path: '/vhosts/:vhost/connections', handle: listConnections },
  { ...READ, ...ONE, handle: async (request) => show(request, connectionRow(await findConnection(request, request.param('name')))) },
  { ...ONE, ...CLOSE, handle: closeOne },
  { ...OF_USER, ...READ, handle: listConnections },
  { ...OF_USER, ...CLOSE, handle: closeAllOfUser },
]

const reasonOf = ({ raw }: ManagementRequest): string => raw.headers.get('x-reason') ?? 'Closed via management plugin'

async function closeOne(request: ManagementRequest): Promise<Response> {
  await request.deps.brokers.close(await findConnection(request, request.param('name')), reasonOf(request))
  return noContent()
}

async function closeAllOfUser(request: ManagementRequest): Promise<Response> {
  requireAccess(request, request.param('user'))
  await request.deps.brokers.closeAll(request.param('user'), reasonOf(request))
  return noContent()
}

async function selectConnections(request: ManagementRequest): Promise<readonly ConnectionSummary[]> {
  const { user } = request.params
  if (user !== undefined) requireAccess(request, user)
  const filter = user === undefined ? request.caller.connections : { user }
  return filter === undefined ? [] : await request.deps.brokers.connections(filter)
}

async function listConnections(request: ManagementRequest): Promise<Response> {
  const only = request.params['vhost'] === undefined ? undefined : request.vhost()
  return await list(request, {
    items: await selectConnections(request),
    isVisible: ({ vhost }) => (only ?? vhost) === vhost,
    keyOf: ({ name }) => name,
    nameOf: ({ name }) => name,
    rowsOf: eachRow(connectionRow),
  })
}

export async function findConnection(request: ManagementRequest, name: string): Promise<ConnectionSummary> {
  const [connection] = await request.deps.brokers.connections({ name })
  if (connection === undefined) throw notFound(`there is no connection '${name}'`)
  requireAccess(request, connection.user)
  return connection
}

function requireAccess({ caller, raw }: ManagementRequest, owner: string): void {
  const tag = raw.method === 'DELETE' ? 'administrator' : 'monitoring'
  if (owner !== caller.name && !caller.meets({ ...READ, tag }))
    throw notAuthorised(`the connections of other users require the tag ${tag}`, FOREIGN_OBJECT)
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
