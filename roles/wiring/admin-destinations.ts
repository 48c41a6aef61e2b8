// SPDX-License-Identifier: Apache-2.0
// Which role serves a request on the admin port. Resources that are not listed here are served by every node.
import { hasLogs } from '#base/node-kind'
import type { Destination } from '#server'

/** Engines can serve these too, but only brokers are sure to have the users, connectors and Kafka settings of the configuration file. */
const BROKER_RESOURCES: ReadonlySet<string> = new Set([
  'access',
  'amqp',
  'anonymous-access',
  'backlogs',
  'bans',
  'changes',
  'clients',
  'connections',
  'connector-preview',
  'connector-types',
  'connectors',
  'delayed',
  'diagnosis',
  'events',
  'handovers',
  'kafka',
  'links',
  'locations',
  'message-status',
  'moves',
  'publish',
  'retained',
  'rocketmq',
  'rules',
  'session-backlogs',
  'sessions',
  'shared-groups',
  'slow-subscriptions',
  'stats',
  'subscriptions',
  'tenants',
  'topic-metrics',
  'topic-tree',
  'trace',
  'users',
])

/** Brokers and engines serve these alike. */
const SHARED_RESOURCES: ReadonlySet<string> = new Set([
  'logs',
  'messages',
  'registry',
  'schema-registry',
  'schemas',
  'series',
  'topic-sizes',
  'topics',
  'unread',
])

/** Undefined when a node with these roles serves the request itself. */
export function destinationOf(roles: readonly string[], method: string, { pathname, searchParams }: URL): Destination | undefined {
  const [, resource = ''] =
    /^\/api\/v1\/(cluster\/defaults|[^/]+)/.exec(pathname) ?? /^\/(registry|ingest|api\/openapi\.json)(?:\/|$)/.exec(pathname) ?? []
  if (resource === 'backup' || pathname.startsWith('/api/v1/backups/rescues'))
    return roles.includes('engine') ? undefined : { roles: ['engine'], hasLocalFallback: false }
  if (roles.includes('broker')) return undefined
  if (resource === 'ingest' || resource === 'resources') return { roles: ['broker'], hasLocalFallback: false }
  if (hasLogs(roles)) return BROKER_RESOURCES.has(resource) ? { roles: ['broker'], hasLocalFallback: true } : undefined
  if (BROKER_RESOURCES.has(resource)) return { roles: ['broker', 'engine'], hasLocalFallback: false }
  // A meta-only node has both, but cannot validate the schema or archive of a topic, nor describe the routes it lacks.
  if (resource === 'topic-settings' || resource === 'api/openapi.json') return { roles: ['engine', 'broker'], hasLocalFallback: true }
  // A meta-only node knows nothing of the stripes.
  if (resource === 'splits') return { roles: ['engine', 'broker'], hasLocalFallback: true }
  // Corrupt records are discarded only on a node that the caller chose.
  if (resource === 'logs' && method === 'DELETE' && !searchParams.has('node')) return undefined
  return SHARED_RESOURCES.has(resource) ? { roles: ['engine', 'broker'], hasLocalFallback: false } : undefined
}
