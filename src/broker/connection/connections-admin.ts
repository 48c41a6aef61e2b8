// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, show, count and close the client connections of all protocols on all nodes.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, MISSING_NODES, NODE_QUERY, PAGE_QUERY, pageOf, TIME, tenantRoute } from '#contract/http/route'
import { CONNECTION_ID, type ConnectionDirectory } from './connection-directory.ts'

const TOTAL = z
  .object({ received: z.number().int(), sent: z.number().int() })
  .optional()
  .describe('From and to the client, since its login.')

export const CONNECTION_FIELDS = {
  id: z.string().describe('The node id and the number of the connection on that node.'),
  node: z.number().int(),
  clientId: z.string().optional().describe('Absent until the client has sent one. Long ids are truncated.'),
  username: z.string().optional().describe('Absent for an anonymous client.'),
  address: z.string().describe('Remote host and port.'),
  listener: z.string(),
  connectedAt: TIME,
  messages: TOTAL,
  bytes: TOTAL,
  paused: z.enum(['rate', 'disk', 'memory', 'quota', 'backlog']).optional().describe("Why the client's publishes must wait, if they must."),
}

export const CONNECTION_QUERY = {
  limit: PAGE_QUERY.limit,
  after: z
    .string()
    .regex(CONNECTION_ID, 'expected `meta.next` of the previous page')
    .optional()
    .describe('`meta.next` of the previous page; omit for the first page.'),
  clientId: z.string().optional().describe('A substring of the client id.'),
}

const CONNECTION = z
  .object({
    ...CONNECTION_FIELDS,
    protocol: z.string(),
    clientIds: z.array(z.string()).optional().describe('Present if several RocketMQ clients share the connection.'),
  })
  .meta({ id: 'Connection' })
const DETAIL = CONNECTION.extend({
  library: z.string().optional(),
  vhost: z.string().optional(),
  subscriptions: z
    .array(z.object({ name: z.string(), group: z.string().optional(), clientId: z.string().optional(), state: z.string() }))
    .optional()
    .describe('The first 200 topics or queues that the client consumes. Absent while they are unavailable; for MQTT, see /subscriptions.'),
}).meta({ id: 'ConnectionDetail' })
const FILTER = z.object({
  protocol: z.string().optional(),
  username: z.string().optional(),
  address: z.string().optional().describe('Remote host.'),
  listener: z.string().optional(),
})
const TOTALS = z
  .object({
    total: z.number().int(),
    protocols: z.record(z.string(), z.number().int()).describe('Open connections by protocol.'),
    meta: z.object(MISSING_NODES),
  })
  .meta({ id: 'ConnectionTotals' })

export function connectionRoutes(directory: ConnectionDirectory, protocols: readonly string[]): readonly ApiRoute[] {
  const read = { method: 'get', tag: 'Clients', role: 'viewer' } as const
  const query = FILTER.extend({ ...CONNECTION_QUERY, protocol: z.enum(protocols).optional() })
  const one = { path: '/connections/{id}', params: z.object({ id: z.string() }), failures: [ERROR_CODES.notFound] }
  return [
    tenantRoute(
      { ...read, path: '/connections', summary: 'List the connections of all protocols', query, reply: pageOf(CONNECTION) },
      (request) => directory.page(request.query),
    ),
    tenantRoute(
      { ...read, path: '/stats/connections', summary: 'Count open connections by protocol', query: z.object(NODE_QUERY), reply: TOTALS },
      (request) => directory.totals(request.query.node),
    ),
    tenantRoute({ ...read, ...one, summary: 'Show a connection and what it consumes', reply: DETAIL }, ({ params }) =>
      directory.show(params.id),
    ),
    tenantRoute(
      {
        ...one,
        method: 'delete',
        tag: 'Clients',
        summary: 'Close a connection; only a ban keeps the client from reconnecting',
        role: 'operator',
        risk: 'none',
      },
      ({ params }) => directory.close(params.id),
    ),
  ]
}
