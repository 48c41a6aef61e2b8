// SPDX-License-Identifier: Apache-2.0
// Composes the broker, protocols, connectors and searches of a node with the broker or engine role.

import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import { COPIES_EXPECTED, hasTooFewCopies } from '#base/config/check/copies-check'
import type { Config } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import type { Ports } from '#base/port/ports'
import { Broker, type ClusterDeps, type ProtocolFactory, registryRoutes } from '#broker'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { COPIES_NOT_UPGRADED } from '#contract/client/stripe-set'
import type { TransactionBarrier } from '#contract/client/transaction-barrier'
import type { ApiRoute } from '#contract/http/route'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { clusterTopicDirectory, type EngineService, engineRoutes, type ReplicaCounts, topicLimits } from '#engine'
import { TopicSettings } from '#messaging'
import type { MetaService } from '#meta'
import { amqpProtocol, kafkaProtocol, mqttProtocol, rocketmqProtocol } from '#protocol'
import type { RaftHost } from '#raft'
import { Searches } from '#search'
import type { AuditLog } from '#server'
import type { AdminView, NodeView, OtherApis } from '../wiring/admin.ts'
import { raftGroupReport } from '../wiring/group-ids.ts'
import type { NodeArchives } from './archives.ts'
import { composeConnectors } from './connectors.ts'

/** In start order. AMQP's bindings and RocketMQ's topics decide which MQTT messages are stored, so they are loaded first. */
export const PROTOCOLS: readonly ProtocolFactory[] = [amqpProtocol, rocketmqProtocol, mqttProtocol, kafkaProtocol]

export interface MessagingComponents extends OtherApis {
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
  /** The number of open MQTT connections. */
  readonly connections: () => number
  readonly traffic?: AdminView['traffic']
  readonly transactionBarrier?: TransactionBarrier | undefined
}

export function composeMessaging(
  ports: Ports,
  config: Config,
  meta: MetaService,
  engine: EngineService,
  archives: NodeArchives,
  nodes: ClusterQueries,
  { alarms, audit }: { readonly alarms: Alarms; readonly audit: AuditLog },
  protocols: readonly ProtocolFactory[],
  cluster?: { readonly clusterDeps: ClusterDeps; readonly replicas: ReplicaCounts },
): MessagingComponents {
  const otherEngines = (): readonly number[] =>
    (cluster?.clusterDeps.roster.members('engine') ?? []).filter((node) => node !== config.nodeId)
  const stored = clusterTopicDirectory(nodes, engine, otherEngines)
  const searches: Searches = new Searches(ports, engine, { properties: decodeMessageProperties, schemas: () => broker.catalog })
  const broker = new Broker(
    { ports, meta, engine, topics: stored, searches, nodes, alarms, audit, cluster: cluster?.clusterDeps },
    config,
    protocols,
  )
  for (const { recordFormat } of broker.protocols) if (recordFormat !== undefined) engine.useFormat(recordFormat)
  const topics = new TopicSettings(meta.topicSettings, ports.logger, config.topic, [
    (topics) => engine.setTopicLimits(topicLimits(topics)),
    (topics) => engine.archives?.setTopics(topics),
    // The next two come before the broker, which then places its topics again.
    (topics) => engine.externalTopics.setTopics(topics),
    (topics) => cluster?.replicas.setTopics(topics),
    (topics) => broker.setTopics(topics),
  ])
  meta.topicSettings.validateWith(
    (row, earlier) => broker.validateTopic(row, earlier) ?? archives.conflictOf(row) ?? copiesProblem(row, config, meta, cluster?.replicas),
  )
  const {
    connectors,
    sites,
    routes: connecting,
  } = composeConnectors(ports, config, { meta, engine, broker, nodes, searches, audit: audit.feed }, cluster?.clusterDeps)
  const holds = retentionHolds(engine, [broker, connectors, sites])
  const routes = [...broker.routes, ...engineRoutes(nodes, stored, engine), ...connecting]
  return {
    components: [topics, connectors.definitions, sites.definitions, engine, ...broker.components, holds, connectors, sites, searches],
    routes,
    connections: () => broker.shared.network.connections.count('mqtt'),
    traffic: {
      ...broker.shared.observers.systemValues.stats,
      byProtocol: () => broker.shared.observers.metrics.traffic.split(broker.shared.network.connections),
    },
    transactionBarrier: broker.protocols.find((protocol) => protocol.transactionBarrier)?.transactionBarrier,
    management: broker.protocols.find((protocol) => protocol.management)?.management,
    ingest: connectors.ingest,
    locators: locatorsOf(broker, engine),
    registry: registryRoutes(broker.schemas, broker.guards),
  }
}

const locatorsOf = ({ protocols, shared }: Broker, engine: EngineService): OtherApis['locators'] => ({
  locateTopic: (filter) => engine.locate(filter, shared.messaging.router.policyOf(filter)),
  byProtocol: new Map(protocols.flatMap(({ name, locate }) => (locate === undefined ? [] : [[name, locate] as const]))),
})

/** Starts after the broker, which must first load the shared subscriptions. */
const retentionHolds = (engine: EngineService, holders: readonly Pick<Broker, 'reportRetentionHolds'>[]): Component => ({
  name: 'claims',
  start: async () =>
    engine.setHoldSource(async (sink) => {
      for (const holder of holders) await holder.reportRetentionHolds(sink)
    }),
  stop: async () => {},
})

/** Why run-time settings cannot have their `copies`. The cluster's default replica count replaces this node's. */
function copiesProblem(row: TopicRow, { engine }: Config, meta: MetaService, replicas?: ReplicaCounts): string | undefined {
  if (hasTooFewCopies(row, replicas?.defaultCount ?? engine.defaultReplicas)) return `copies = 1: expected ${COPIES_EXPECTED}`
  // An older member would ignore the whole table.
  return row.copies === undefined || meta.supportsFormat9 ? undefined : COPIES_NOT_UPGRADED
}

/** Adds the Raft groups and the broker's counters to the admin server's view of the node. */
export const viewOf = (view: NodeView, host: RaftHost, { connections, traffic }: MessagingComponents): AdminView => ({
  ...view,
  raftGroups: () => host.groups().map(raftGroupReport),
  connections,
  traffic,
})
