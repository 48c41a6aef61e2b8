// SPDX-License-Identifier: Apache-2.0
// Routes about the cluster as a whole: overview, feature flags, name, version, and the caller's identity.

import { sectionListenersOf } from '#base/config/listener'
import { VERSION } from '#base/version'
import { roundRate } from '#contract/http/route'
import { EXCHANGE_TYPES } from '#contract/resource/amqp-fields'
import { PROTOCOL_NAME, RABBITMQ_VERSION } from '../context.ts'
import { exchangesIn } from './exchanges.ts'
import { eachRow, list, show } from './listing.ts'
import { nodeName } from './nodes.ts'
import { badRequest, json, noContent } from './reply.ts'
import { type ManagementRequest, READ, type Route } from './route.ts'
import { sumQueues } from './statistics.ts'

/** The flags by which clients detect features that we have. None can be turned off. */
const FEATURE_FLAGS = [
  { name: 'implicit_default_bindings', desc: 'Every queue is bound to the default exchange' },
  { name: 'quorum_queue', desc: 'Quorum queues' },
  { name: 'stream_queue', desc: 'Streams, over AMQP 0-9-1' },
  { name: 'virtual_host_metadata', desc: 'Descriptions and default queue types of virtual hosts' },
]

const clusterName = ({ deps, isOfTenant }: ManagementRequest): string =>
  isOfTenant ? deps.shared.scopes.security.claims.own : deps.config().clusterName

export const overviewRoutes: readonly Route[] = [
  { ...READ, path: '/overview', handle: overview },
  {
    ...READ,
    path: '/feature-flags',
    isLocal: true,
    handle: (request) =>
      list(request, {
        items: FEATURE_FLAGS,
        keyOf: ({ name }) => name,
        rowsOf: eachRow((flag) => ({ ...flag, doc_url: '', state: 'enabled', stability: 'required', provided_by: 'rabbit' })),
      }),
  },
  { method: 'PUT', role: 'admin', tag: 'administrator', path: '/feature-flags/:name/enable', isLocal: true, handle: enableFlag },
  { ...READ, path: '/cluster-name', isLocal: true, handle: (request) => json({ name: clusterName(request) }) },
  { ...READ, path: '/version', isLocal: true, handle: () => json(RABBITMQ_VERSION) },
  { ...READ, path: '/whoami', isLocal: true, handle: ({ caller: { name, tags } }) => json({ name, tags }) },
]

/** Every flag is on already, so only an unknown one fails. */
function enableFlag(request: ManagementRequest): Response {
  if (!FEATURE_FLAGS.some(({ name }) => name === request.param('name'))) throw badRequest('unsupported')
  return noContent()
}

async function overview(request: ManagementRequest): Promise<Response> {
  const { deps, caller } = request
  const config = deps.config()
  const vhosts = request.vhosts()
  const node = nodeName(deps.nodes.self)
  // A tenant learns neither the cluster's name nor the node's addresses.
  const listeners = request.isOfTenant ? [] : sectionListenersOf(config, PROTOCOL_NAME)
  let exchanges = 0
  const [sums, clients] = await Promise.all([
    sumQueues(request, vhosts),
    caller.connections === undefined ? { connections: 0, channels: 0 } : deps.brokers.counts(caller.connections),
    deps.share.each(exchangesIn(request, vhosts), (exchange) => {
      if (caller.sees(exchange)) exchanges++
    }),
  ])
  return show(request, {
    rabbitmq_version: RABBITMQ_VERSION,
    management_version: RABBITMQ_VERSION,
    product_name: 'RobustMQ',
    product_version: VERSION,
    cluster_name: clusterName(request),
    node,
    disable_stats: false,
    rates_mode: 'basic',
    exchange_types: EXCHANGE_TYPES.map((name) => ({ name, description: `The ${name} exchange`, enabled: true })),
    message_stats: sums.messageStats,
    queue_totals: { ...sums.depths, messages_details: { rate: roundRate(sums.rates.enqueued - sums.rates.accepted) } },
    object_totals: { ...clients, exchanges, queues: sums.queues, consumers: sums.consumers },
    listeners: listeners.map(({ host, port, tls }) => ({
      node,
      protocol: tls === undefined ? 'amqp' : 'amqp/ssl',
      ip_address: host,
      port,
    })),
    // rabbitmqadmin v2 cannot parse an overview without these.
    erlang_version: '',
    erlang_full_version: '',
    statistics_db_event_queue: 0,
    churn_rates: {},
  })
}
