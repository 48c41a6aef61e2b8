// SPDX-License-Identifier: Apache-2.0
// The admin route that lists the consumers of all brokers.
import * as z from 'zod'
import { type ApiRoute, PAGE_QUERY, pageOf, tenantRoute } from '#contract/http/route'
import { AmqpConnection } from '../connection/connection.ts'
import { type AdminDeps, COUNT, READ, VHOST_FILTER } from './common-admin.ts'
import { itemsOf, mergeNodePages, metaOf, scanPage, sortKey } from './page.ts'

const PAGE_MS_MAX = 5_000

const CONSUMER = z
  .object({
    vhost: z.string(),
    queue: z.string(),
    tag: z.string(),
    connection: z.string().describe('The id under /connections.'),
    channel: COUNT,
    username: z.string().optional().describe('Absent for an anonymous client.'),
    address: z.string(),
    prefetch: COUNT.describe('0 means unlimited.'),
    unacked: COUNT,
    noAck: z.boolean(),
    exclusive: z.boolean(),
  })
  .meta({ id: 'AmqpConsumer' })

const QUERY = VHOST_FILTER.extend({ ...PAGE_QUERY, queue: z.string().optional().describe('Only consumers of this queue.') })

export function consumerRoute(deps: AdminDeps): () => ApiRoute {
  const brokers = deps.nodes.share('amqpConsumers', {
    page: (query: z.output<typeof QUERY>) =>
      scanPage(deps.share, localConsumers(deps), query, ({ vhost, queue, connection, channel, tag }) =>
        (query.vhost ?? vhost) === vhost && (query.queue ?? queue) === queue ? sortKey(vhost, queue, connection, channel, tag) : undefined,
      ),
  })
  return () =>
    tenantRoute(
      { ...READ, path: '/amqp/consumers', summary: 'List consumers', query: QUERY, reply: pageOf(CONSUMER) },
      async ({ query }) => {
        const page = mergeNodePages(await brokers.all('page', [query], { withinMs: PAGE_MS_MAX }), query.limit)
        return { data: itemsOf(page), meta: metaOf(page) }
      },
    )
}

function* localConsumers({ shared, nodes }: AdminDeps): Iterable<z.input<typeof CONSUMER>> {
  for (const [connection, { number, channel: socket }] of shared.network.connections.open) {
    if (!(connection instanceof AmqpConnection)) continue
    const client = { connection: `${nodes.self}-${number}`, username: connection.userName, address: socket.remote }
    for (const [channel, { consumers }] of connection.channels)
      for (const { queue, tag, prefetch, unacked, noAck, isExclusive } of consumers)
        yield { vhost: queue.vhost, queue: queue.name, tag, ...client, channel, prefetch, unacked, noAck, exclusive: isExclusive }
  }
}
