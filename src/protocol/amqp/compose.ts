// SPDX-License-Identifier: Apache-2.0
// Builds the AMQP protocol on the broker's shared services.

import { BufferPool } from '#base/binary/buffer-pool'
import { managementListenersOf, sectionListenersOf } from '#base/config/listener'
import type { BrokerServices, Endpoint, Frontend, Protocol } from '#broker'
import { AMQP_ACCESS } from './admin/access-checker.ts'
import { composeAdmin } from './admin/compose-admin.ts'
import { queueLocator } from './admin/queue-locator.ts'
import type { ChannelDeps } from './channel/host.ts'
import { TRANSACTION_BYTES_MAX } from './channel/publisher.ts'
import { AmqpError } from './codec/amqp-error.ts'
import { FRAME_BYTES_MAX } from './codec/frame.ts'
import { AmqpConnection, amqpConnections } from './connection/connection.ts'
import { type ConnectionDeps, createConnectionMetrics } from './connection/deps.ts'
import { type AmqpContext, PROTOCOL_NAME } from './context.ts'
import { delayedDestination } from './delayed/delayed-exchanges.ts'
import { managementApi } from './management/app.ts'
import { DirectReplies } from './reply/direct-replies.ts'
import { DeadLettering } from './routing/dead-lettering.ts'
import { Router } from './routing/router.ts'
import { Streams } from './stream/streams.ts'
import { Forwarders } from './topic/forwarders.ts'
import { TopicSpace } from './topic/topic-space.ts'
import { archivesNamedBy } from './topology/queue-archive.ts'
import { Topology } from './topology/topology.ts'
import { transientQueueWarning } from './topology/transient-queues.ts'
import { createGateway } from './transfer/gateway.ts'
import { queueRescue } from './transfer/queue-rescue.ts'

export function amqpProtocol(services: BrokerServices): Protocol {
  const { ports } = services
  const context: AmqpContext = { ...services, ports: { ...ports, logger: ports.logger.scope(PROTOCOL_NAME) } }
  const topology = new Topology(context)
  topology.vhosts.onDelete((vhost) => context.permissions.deleteVhost(vhost))
  const router = new Router(context, topology)
  const streams = new Streams(context, topology, router)
  const replies = new DirectReplies(context, router)
  const forwarders = new Forwarders(context, topology, router)
  router.extend({ divert: (exchange, message) => delayedDestination(context, exchange, message) })
  const topicSpace = new TopicSpace(context, router)
  const admin = composeAdmin({ ...context, topology, router, topicSpace })
  return {
    name: PROTOCOL_NAME,
    components: [
      topology,
      transientQueueWarning(context, topology.catalog),
      streams,
      forwarders,
      new DeadLettering(context, topology, router),
      ...admin.components,
    ],
    routes: admin.routes,
    accessChecker: AMQP_ACCESS,
    inspector: admin.inspector,
    namedArchives: () => archivesNamedBy(topology.catalog.allPolicies()),
    locate: queueLocator(topology),
    readers: { kind: 'amqp-queue', page: (...query) => forwarders.readersOf(...query) },
    management: servesManagement(context) ? managementApi(admin.services) : undefined,
    amqpGateway: createGateway({ ...context, topology, router, topicSpace }),
    rescue: () => queueRescue({ ...context, topology, router }, streams),
    frontend: createFrontend({ ...context, topology, router, streams, replies, topicSpace }),
    reportRetentionHolds: (sink) => forwarders.reportRetentionHolds(sink),
    // Leases and exclusive queues belong to the broker's incarnation as sessions do, but do not count in the session statistics.
    sessions: { connected: () => 0, offline: () => 0 },
  }
}

/** Workers leave the management API to their node. */
const servesManagement = ({ config, ports }: AmqpContext): boolean =>
  config().roles.includes('broker') && ports.network.acceptsElsewhere !== true && managementListenersOf(config()).length > 0

function createFrontend(parts: Omit<ChannelDeps, 'metrics'>): Frontend | undefined {
  const { ports, shared } = parts
  const config = parts.config()
  const listeners = sectionListenersOf(config, PROTOCOL_NAME)
  if (listeners.length === 0 || !config.roles.includes('broker')) return undefined
  // The largest transaction must fit alongside one waiting and one incomplete message.
  const inputPool = shared.network.memoryBudget.createPool(1.1 * TRANSACTION_BYTES_MAX + 2 * config.amqp.messageBytesMax)
  const total = (count: (connection: AmqpConnection) => number) => (): number =>
    amqpConnections(shared.network.connections).reduce((sum, connection) => sum + count(connection), 0)
  const metrics = createConnectionMetrics(ports.metrics, {
    channels: total(({ channels }) => channels.size),
    blocked: total(({ isBlocked }) => Number(isBlocked)),
    inputBytes: () => inputPool.bytes,
  })
  const deps: ConnectionDeps = { ...parts, metrics, inputPool, outputBuffers: new BufferPool() }
  parts.topology.vhosts.onClose((vhost) => {
    const error = new AmqpError('CONNECTION_FORCED', `broker forced connection closure with reason 'vhost '${vhost}' was removed'`)
    for (const connection of amqpConnections(shared.network.connections)) if (connection.vhost === vhost) connection.fail(error, 0)
  })
  let lastId = 0
  const accept: Endpoint['accept'] = (socket) => new AmqpConnection(deps, socket, ++lastId)
  return { endpoints: listeners.map((settings) => ({ ...settings, alpn: [], accept })), inWorkers: true, packetBytesMax: FRAME_BYTES_MAX }
}
