// SPDX-License-Identifier: Apache-2.0
// The broker's connection routes, restricted to Kafka clients.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { CONNECTION_FIELDS, CONNECTION_QUERY, ConnectionDirectory, type ConnectionRegistry } from '#broker'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { pageOf, type RouteSource, tenantRoute } from '#contract/http/route'
import { KAFKA_TAG } from './kafka-topics-admin.ts'

const CONNECTION = z.object(CONNECTION_FIELDS).meta({ id: 'KafkaConnection' })

export function kafkaConnectionRoutes(nodes: ClusterQueries, registry: ConnectionRegistry, protocol: string): readonly RouteSource[] {
  const directory = new ConnectionDirectory(nodes, 'kafkaConnections', registry, [protocol])
  return [
    () =>
      tenantRoute(
        {
          method: 'get',
          path: '/kafka/connections',
          tag: KAFKA_TAG,
          summary: 'List the connections of Kafka clients',
          role: 'viewer',
          query: z.object(CONNECTION_QUERY),
          reply: pageOf(CONNECTION),
        },
        async ({ query }) => {
          const { data, meta } = await directory.page(query)
          return { data: data.map(({ protocol: _, ...row }) => row), meta }
        },
      ),
    tenantRoute(
      {
        method: 'delete',
        path: '/kafka/connections/{id}',
        tag: KAFKA_TAG,
        summary: 'Close a connection of a Kafka client; only a ban keeps the client from opening another',
        role: 'operator',
        params: z.object({ id: z.string() }),
        failures: [ERROR_CODES.notFound],
        risk: 'none',
      },
      ({ params }) => directory.close(params.id, 'Kafka connection'),
    ),
  ]
}
