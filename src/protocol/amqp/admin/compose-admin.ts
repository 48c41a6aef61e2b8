// SPDX-License-Identifier: Apache-2.0
// Builds AMQP's admin routes and queue metrics.

import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import type { Protocol } from '#broker'
import type { ApiRoute } from '#contract/http/route'
import { AmqpInspector } from './amqp-inspector.ts'
import { bindingRoutes } from './bindings-admin.ts'
import { Brokers } from './brokers.ts'
import { type AdminDeps, guarded } from './common-admin.ts'
import { consumerRoute } from './consumers-admin.ts'
import { exportRoute } from './definitions/export-admin.ts'
import { importRoute } from './definitions/import-admin.ts'
import { DefinitionsLoader } from './definitions/startup/loader.ts'
import { exchangeRoutes } from './exchanges-admin.ts'
import { deadLetterRoutes, messageRoutes } from './messages-admin.ts'
import { moveRoutes } from './moves-admin.ts'
import { permissionRoutes, restrictionRoutes, topicPermissionRoutes } from './permissions-admin.ts'
import { policyRoutes } from './policies-admin.ts'
import { publishRoutes } from './publish-admin.ts'
import { QueueMetrics } from './queue-metrics.ts'
import { QueueRates } from './queue-rates.ts'
import { queueRoutes } from './queues-admin.ts'
import { transferRoutes } from './transfer-admin.ts'
import { vhostRoutes } from './vhosts-admin.ts'

/** `queueRoutes` and `consumerRoute` register queries at once, because other nodes may call them at any time. */
const routeBuilders = (deps: AdminDeps): readonly ((deps: AdminDeps) => ApiRoute | readonly ApiRoute[])[] => [
  vhostRoutes,
  policyRoutes,
  queueRoutes(deps),
  messageRoutes,
  publishRoutes,
  transferRoutes,
  deadLetterRoutes,
  moveRoutes,
  exchangeRoutes,
  bindingRoutes,
  consumerRoute(deps),
  permissionRoutes,
  topicPermissionRoutes,
  restrictionRoutes,
  exportRoute,
]

/** What the management API needs besides the topology. */
export interface AdminServices extends AdminDeps {
  readonly rates: QueueRates
  readonly brokers: Brokers
}

export function composeAdmin(
  context: Omit<AdminDeps, 'share' | 'imports' | 'fileItems'>,
): Required<Pick<Protocol, 'components' | 'routes' | 'inspector'>> & { readonly services: AdminServices } {
  const deps: AdminDeps = { ...context, share: new LoopShare(context.ports.clock), imports: new Semaphore(1), fileItems: new Set() }
  const rates = new QueueRates(deps.ports.clock, deps.nodes)
  const builders = routeBuilders(deps)
  return {
    services: { ...deps, rates, brokers: new Brokers(deps) },
    components: [new QueueMetrics(deps, rates), ...(DefinitionsLoader.isNeeded(deps) ? [new DefinitionsLoader(deps)] : [])],
    inspector: new AmqpInspector(deps),
    // An import creates its virtual host.
    routes: [() => builders.flatMap((build) => build(deps)).map((route) => guarded(deps, route)), () => importRoute(deps)],
  }
}
