// SPDX-License-Identifier: Apache-2.0
// Routes about connected clients.

import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClientDirectory, ConnectedClient } from '#contract/client/directory/client-directory'
import {
  type ApiRoute,
  FLAG_PARAM,
  missingIn,
  NODE_QUERY,
  PAGE_LIMIT_MAX,
  PAGE_QUERY,
  pageOf,
  RequestProblem,
  roundRate,
  TIME,
  tenantRoute,
} from '#contract/http/route'
import { BULK_QUERY, BULK_REPORT, BulkOperation } from './bulk-admin.ts'

const TRAFFIC = z.object({ sent: z.number().int(), received: z.number().int(), sentRate: z.number(), receivedRate: z.number() })

const CLIENT = z
  .object({
    clientId: z.string(),
    username: z.string().optional().describe('Absent for an anonymous client.'),
    node: z.number().int().describe('Node whose broker serves it.'),
    address: z.string().describe('Host and port that it connects from.'),
    listener: z.string(),
    protocol: z.enum(['MQTT 3.1', 'MQTT 3.1.1', 'MQTT 5.0']),
    connectedAt: TIME,
    keepAlive: z.number().int().describe('Seconds; 0 for none.'),
    cleanStart: z.boolean(),
    sessionExpiry: z.number().int().describe('Seconds for which the session outlives the connection.'),
    subscriptions: z.number().int(),
    inFlight: z
      .object({ out: z.number().int(), in: z.number().int() })
      .describe('QoS 1 and 2 messages that wait for an acknowledgement: by the client, and by the broker.'),
    messages: TRAFFIC.describe('By the broker, on this connection. Rates are per second, over the last 10 to 20 seconds.'),
    bytes: TRAFFIC,
  })
  .meta({ id: 'Client' })

const PROTOCOL: ReadonlyMap<number, 'MQTT 3.1' | 'MQTT 3.1.1' | 'MQTT 5.0'> = new Map([
  [3, 'MQTT 3.1'],
  [4, 'MQTT 3.1.1'],
  [5, 'MQTT 5.0'],
])

export function clientRoutes(clients: ClientDirectory, share: LoopShare): readonly ApiRoute[] {
  const params = z.object({ clientId: z.string() })
  const common = { tag: 'Clients', params, failures: [ERROR_CODES.notFound] } as const
  return [
    tenantRoute(
      {
        method: 'get',
        path: '/clients',
        tag: 'Clients',
        summary: 'List connected clients',
        role: 'viewer',
        query: z.object({
          ...PAGE_QUERY,
          clientId: z.string().optional().describe('Part of the client id.'),
          username: z.string().optional(),
          address: z.string().optional().describe('Host that it connects from.'),
          listener: z.string().optional(),
        }),
        reply: pageOf(CLIENT),
      },
      async ({ query: { after, limit, username: userName, ...filter } }) => {
        const [page, total] = await Promise.all([clients.page(after, limit, { ...filter, userName }), clients.count()])
        return { data: page.clients.map(shownOf), meta: { next: page.next, total, ...missingIn(page.missing) } }
      },
    ),
    tenantRoute(
      { ...common, method: 'get', path: '/clients/{clientId}', summary: 'Show a connected client', role: 'viewer', reply: CLIENT },
      async (request) => {
        const client = await clients.find(request.params.clientId)
        if (client === undefined) throw notConnected(request.params.clientId)
        return shownOf(client)
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/clients/{clientId}',
        summary: 'Disconnect a client; its session stays',
        role: 'operator',
        risk: 'none',
      },
      async ({ params: { clientId } }) => {
        if (!(await clients.disconnect(clientId))) throw notConnected(clientId)
      },
    ),
    bulkDisconnectRoute(clients, share),
  ]
}

/** An unset shell variable must not select every client. */
const CRITERION = z.string().min(1, 'expected a non-empty string').optional()

const bulkDisconnectRoute = (clients: ClientDirectory, share: LoopShare): ApiRoute =>
  tenantRoute(
    {
      method: 'delete',
      path: '/clients',
      tag: 'Clients',
      summary: 'Disconnect the clients that match all given filters; their sessions stay',
      role: 'operator',
      query: z.object({
        clientId: CRITERION.describe('Part of the client id.'),
        username: CRITERION,
        address: CRITERION.describe('Host that it connects from.'),
        listener: CRITERION,
        ...NODE_QUERY,
        all: FLAG_PARAM.optional().describe('Required when there is no filter.'),
        ...BULK_QUERY,
      }),
      reply: BULK_REPORT,
      risk: 'none',
    },
    async (request) => {
      const { clientId, username: userName, address, listener, node, all } = request.query
      if (all !== true && (clientId ?? userName ?? address ?? listener ?? node) === undefined)
        throw new RequestProblem([{ field: 'query.all', message: 'required to disconnect every client; otherwise give a filter' }])
      // The selection is complete before the first disconnect, so a client that reconnects under a new id is not selected again.
      const ids: string[] = []
      const missing = new Set<number>()
      let after: string | undefined
      do {
        const page = await clients.page(after, PAGE_LIMIT_MAX, { clientId, userName, address, listener })
        for (const client of page.clients) if (node === undefined || client.node === node) ids.push(client.clientId)
        for (const silent of page.missing ?? []) if (node === undefined || silent === node) missing.add(silent)
        after = page.next
        await share.enter()
      } while (after !== undefined)
      const operation = new BulkOperation(request)
      await operation.apply(ids, String, (id) => clients.disconnect(id))
      return operation.report([...missing])
    },
  )

const notConnected = (clientId: string): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `no client '${clientId}' is connected; /sessions lists offline sessions`)

const shownOf = (client: ConnectedClient): z.input<typeof CLIENT> => ({
  clientId: client.clientId,
  username: client.userName,
  node: client.node,
  address: client.remote,
  listener: client.listener,
  protocol: PROTOCOL.get(client.protocolVersion) ?? 'MQTT 5.0',
  connectedAt: formatRfc3339(client.connectedMs),
  keepAlive: client.keepAliveSeconds,
  cleanStart: client.cleanStart,
  sessionExpiry: client.sessionExpirySeconds,
  subscriptions: client.subscriptions,
  inFlight: { out: client.inFlightOut, in: client.inFlightIn },
  messages: trafficOf(client, 'messages'),
  bytes: trafficOf(client, 'bytes'),
})

const trafficOf = ({ sent, received, rates }: ConnectedClient, unit: 'messages' | 'bytes'): z.input<typeof TRAFFIC> => ({
  sent: sent[unit],
  received: received[unit],
  sentRate: roundRate(rates.sent[unit]),
  receivedRate: roundRate(rates.received[unit]),
})
