// SPDX-License-Identifier: Apache-2.0
// Builds the RocketMQ protocol on the broker's shared services. The server and grpc-js are loaded only if a port is set.

import { must } from '#base/assert'
import type { Component } from '#base/component'
import { sectionListenersOf } from '#base/config/listener'
import type { BrokerServices, Endpoint, Protocol } from '#broker'
import type { View } from '#messaging'
import { rocketmqAccess } from './admin/access-checker.ts'
import { rocketmqGroupRoutes } from './admin/rocketmq-groups-admin.ts'
import { RocketmqInspector } from './admin/rocketmq-inspector.ts'
import { rocketmqLocator } from './admin/rocketmq-locator.ts'
import { rocketmqTopicRoutes } from './admin/rocketmq-topics-admin.ts'
import { PROTOCOL_NAME, type RocketmqContext } from './context.ts'
import { composeGroups, type Groups } from './group/compose-groups.ts'
import type { RocketmqServer } from './server.ts'

export function rocketmqProtocol(services: BrokerServices): Protocol {
  const { ports } = services
  const context: RocketmqContext = { ...services, ports: { ...ports, logger: ports.logger.scope(PROTOCOL_NAME) } }
  const groups = composeGroups(context)
  const { components, frontend } = composeFrontend(context, groups)
  return {
    name: PROTOCOL_NAME,
    components: [groups.store, ...components],
    routes: [() => rocketmqTopicRoutes(context), ...rocketmqGroupRoutes(context, groups)],
    accessChecker: rocketmqAccess(context),
    inspector: new RocketmqInspector(context, groups),
    locate: rocketmqLocator(context),
    readers: { kind: 'rocketmq-group', page: (...query) => groups.progress.readersOf(groups.store.subscriptions(), ...query) },
    frontend,
    implicitViews: () => subscribedTopics(groups),
    reportRetentionHolds: async (sink) => groups.progress.reportRetentionHolds(await groups.store.current(), sink),
  }
}

/** The topics that groups read under their own names. */
function subscribedTopics({ store }: Groups): readonly View[] {
  const names = new Set(store.subscriptions().flatMap(({ topic: { name, filter } }) => (name === filter ? name : [])))
  return Array.from(names, (name) => ({ protocol: PROTOCOL_NAME, name, filter: name }))
}

function composeFrontend(context: RocketmqContext, groups: Groups): Pick<Protocol, 'components' | 'frontend'> {
  const { loadGrpc } = context.ports
  const config = context.config()
  const listeners = sectionListenersOf(config, PROTOCOL_NAME)
  if (listeners.length === 0 || !config.roles.includes('broker') || loadGrpc === undefined) return { components: [], frontend: undefined }
  let server: RocketmqServer | undefined
  const loader: Component = {
    name: 'rocketmq server',
    async start() {
      const { createServer } = await import('./server.ts')
      server = createServer(context, groups, await loadGrpc())
      for (const component of server.components) await component.start()
    },
    async stop() {
      for (const component of server?.components.toReversed() ?? []) await component.stop()
    },
  }
  const accept: Endpoint['accept'] = (channel) => must(server, 'the server starts before its listeners').accept(channel)
  const endpoints = listeners.map((settings) => ({ ...settings, alpn: ['h2'], accept }))
  return { components: [loader], frontend: { endpoints, inWorkers: true, packetBytesMax: config.rocketmq.messageBytesMax } }
}
