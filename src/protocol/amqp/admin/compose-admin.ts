// SPDX-License-Identifier: Apache-2.0
// Builds AMQP's admin routes and queue metrics.
import { z } from 'zod'
import { LoopShare } from '#base/async/loop-share'
import type { Protocol } from '#broker'
import { type ApiRoute, firstOf, LIMIT_QUERY, listOf, route } from '#contract/http/route'
import { AmqpInspector } from './amqp-inspector.ts'
import { bindingRoutes } from './bindings-admin.ts'
import { Brokers } from './brokers.ts'
import { type AdminDeps, COUNT, guarded, knownVhosts, READ } from './common-admin.ts'
import { consumerRoute } from './consumers-admin.ts'
import { exportRoute } from './definitions/export-admin.ts'
import { importRoute } from './definitions/import-admin.ts'
import { exchangeRoutes } from './exchanges-admin.ts'
import { deadLetterRoutes, messageRoutes } from './messages-admin.ts'
import { publishRoutes } from './publish-admin.ts'
import { QueueMetrics } from './queue-metrics.ts'
import { QueueRates } from './queue-rates.ts'
import { queueRoutes } from './queues-admin.ts'

const ROUTES = [
  vhostRoute,
  queueRoutes,
  messageRoutes,
  publishRoutes,
  deadLetterRoutes,
  exchangeRoutes,
  bindingRoutes,
  consumerRoute,
  exportRoute,
  importRoute,
]
const VHOST = z.object({ name: z.string(), queues: COUNT }).meta({ id: 'AmqpVhost' })

/** What the management API needs besides the topology. */
export interface AdminServices extends AdminDeps {
  readonly rates: QueueRates
  readonly brokers: Brokers
}

export function composeAdmin(
  context: Omit<AdminDeps, 'share'>,
): Required<Pick<Protocol, 'components' | 'routes' | 'inspector'>> & { readonly services: AdminServices } {
  const deps: AdminDeps = { ...context, share: new LoopShare(context.ports.clock) }
  const rates = new QueueRates(deps.ports.clock, deps.nodes)
  return {
    services: { ...deps, rates, brokers: new Brokers(deps) },
    components: [new QueueMetrics(deps, rates)],
    inspector: new AmqpInspector(deps),
    routes: ROUTES.flatMap((create) => create(deps)).map((one) => guarded(deps, one)),
  }
}

function vhostRoute(deps: AdminDeps): ApiRoute {
  return route(
    { ...READ, path: '/amqp/vhosts', summary: 'List virtual hosts', query: z.object(LIMIT_QUERY), reply: listOf(VHOST) },
    async ({ query }) => firstOf(knownVhosts(deps), query.limit, (name) => ({ name, queues: deps.topology.catalog.queues(name).size })),
  )
}
