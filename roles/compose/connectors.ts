// SPDX-License-Identifier: Apache-2.0
// Composes a node's connectors, and the hub for the sites that link to it.

import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { Broker, ClusterDeps } from '#broker'
import {
  ConnectorEditor,
  type ConnectorHost,
  ConnectorService,
  Connectors,
  connectorBacklogs,
  connectorChanges,
  connectorReaders,
  connectorRoutes,
  connectorTypeRoutes,
  LinkService,
  linkRoutes,
  MirrorService,
  mirrorRoutes,
  Sites,
  siteBacklogs,
} from '#connector'
import type { AuditFeed } from '#contract/client/audit'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { StoredSecrets } from '#contract/client/cluster/stored-secrets'
import { decodeMessageProperties, encodeMessageProperties } from '#contract/record/message-properties'
import { shortestAgeIn } from '#contract/topic/backlog-age'
import type { MessagingEngine } from '#engine'
import type { TenantMeta } from '#meta'
import { createKafkaGateway, readKafkaClusterId } from '#protocol'
import type { Searches } from '#search'

interface NodeServices {
  readonly meta: TenantMeta
  readonly engine: MessagingEngine
  readonly broker: Broker
  readonly nodes: ClusterQueries
  readonly searches: Searches
  readonly audit: AuditFeed
  readonly secrets: StoredSecrets
}

export function composeConnectors(ports: Ports, config: Config, services: NodeServices, cluster: ClusterDeps | undefined) {
  const { meta, engine, broker, nodes, searches } = services
  const { router } = broker.shared.messaging
  const host: ConnectorHost = {
    compatibility: meta.compatibility,
    store: engine,
    retained: { reader: (filter) => meta.retainedReader(filter), upTo: (log, position) => engine.retainedUpTo(log, position) },
    kv: meta.kv,
    audit: services.audit,
    tables: meta.tables,
    storedSecrets: services.secrets,
    liveness: cluster?.liveness,
    properties: { encode: encodeMessageProperties, decode: decodeMessageProperties },
    storeWhole: (owner, filters) => router.forceDurable(owner, filters),
    storeAuthors: (filters) => router.storeAuthors(filters),
    watchConnections: (listener) => {
      broker.shared.observers.events.onConnection = listener
    },
    announceReader: broker.shared.messaging.announceReader,
    restoration: meta.restoration,
    connectionsOf: (protocol, clientId) => broker.directory.idsOf(protocol, clientId),
    scopes: broker.shared.scopes,
    quota: broker.shared.quota,
    retentionIn: (id, filters) => {
      const log = engine.describe(id)
      return log === undefined ? Number.POSITIVE_INFINITY : shortestAgeIn(router.topics, log, filters, () => broker.partitionedTopics())
    },
    schemas: broker.catalog,
    kafka: createKafkaGateway(ports),
    kafkaClusterId: () => readKafkaClusterId(meta.tables),
    mirrors: () =>
      must(broker.protocols.find(({ mirrorGateway }) => mirrorGateway)?.mirrorGateway, 'every node composes the Kafka protocol'),
    amqp: broker.protocols.find(({ amqpGateway }) => amqpGateway)?.amqpGateway,
  }
  const connectors = new Connectors(ports, config, host)
  const sites = new Sites(ports, connectors, host, nodes)
  broker.linkServer = sites.accept
  broker.otherReaders.push(...connectorReaders(connectors, sites, nodes))
  broker.guards.decoders = () =>
    [...connectors.known].flatMap(([connector, { table }]) => {
      const target = typeof table['decode'] === 'string' ? broker.catalog.targetOf(table['decode']) : undefined
      return target === undefined ? [] : { ...target, connector }
    })
  const deps = {
    schemas: host.schemas,
    searches,
    mirrors: host.mirrors,
    quota: broker.shared.quota,
    publishAdviceOf: (topic: string) => broker.protocols.flatMap((protocol) => protocol.publishAdviceOf?.(topic) ?? []),
  }
  const service = new ConnectorService(connectors, ports.clock, nodes, deps)
  const editor = new ConnectorEditor(connectors, ports.clock, deps)
  const links = new LinkService(connectors, sites, engine, ports.clock, nodes)
  broker.shared.observers.backlogs.addSource('connector', connectorBacklogs(service, connectors))
  broker.shared.observers.backlogs.addSource('site', siteBacklogs(links))
  const mirrors = new MirrorService(connectors, nodes)
  const changes = connectorChanges(connectors, (name, table) => editor.save(name, table))
  return {
    connectors,
    sites,
    changes,
    routes: [() => connectorRoutes(service, editor), () => mirrorRoutes(mirrors), connectorTypeRoutes, () => linkRoutes(links)],
  }
}
