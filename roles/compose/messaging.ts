// SPDX-License-Identifier: Apache-2.0
// The logs and the clients of a node with the broker or engine role.

import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { Slicer } from '#base/pace/slicer'
import type { Ports } from '#base/port/ports'
import { registryRoutes } from '#broker'
import { ConnectorService, Connectors, connectorRoutes, connectorTypeRoutes } from '#connector'
import type { ClusterRoster } from '#contract/client/cluster/cluster-roster'
import type { EveryNode } from '#contract/client/cluster/every-node'
import type { ApiRoute } from '#contract/http/route'
import { type EngineService, engineRoutes, type ReplicaCounts, topicLimits, topicsAnywhere } from '#engine'
import { TopicSettings } from '#messaging'
import type { MetaService } from '#meta'
import {
  Broker,
  type ClusterSide,
  composeKafka,
  decodeMessageProperties,
  decompress,
  encodeMessageProperties,
  KafkaFormat,
} from '#protocol'
import type { RaftHost } from '#raft'
import { Searches } from '#search'
import type { AdminView, NodeView, OtherApis } from '../wiring/admin.ts'
import { raftGroupReport } from '../wiring/group-ids.ts'
import type { NodeArchives } from './archives.ts'

export interface MessagingParts extends OtherApis {
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
  /** Of clients, open now. */
  readonly connections: () => number
}

export function composeMessaging(
  ports: Ports,
  config: Config,
  meta: MetaService,
  engine: EngineService,
  archives: NodeArchives,
  nodes: EveryNode,
  alarms: Alarms,
  cluster?: { readonly side: ClusterSide; readonly replicas: ReplicaCounts; readonly roster: ClusterRoster },
): MessagingParts {
  const broker = new Broker(ports, config, meta, engine, alarms, cluster?.side)
  // Shared groups are known when the broker has started, and what they are owed with them.
  const claims: Component = {
    name: 'claims',
    start: async () =>
      engine.followClaims(async (sink) => {
        await broker.tellClaims(sink)
        await connectors.tellClaims(sink)
      }),
    stop: async () => {},
  }
  const topics = new TopicSettings(meta.topicSettings, ports.logger, config.topic, [
    (topics) => engine.setTopicLimits(topicLimits(topics)),
    (topics) => engine.archives?.setTopics(topics),
    // Before the broker, which places its topics anew.
    (topics) => cluster?.replicas.setTopics(topics),
    (topics) => broker.setTopics(topics),
    (topics) => kafka.setTopics(topics),
  ])
  meta.topicSettings.demand((table) => broker.problemOf(table) ?? archives.problemOf(table))
  const properties = { encode: encodeMessageProperties, decode: decodeMessageProperties }
  const slicer = new Slicer(ports.clock)
  const connectors = new Connectors(ports, config, {
    store: engine,
    kv: meta.kv,
    tables: meta.tables,
    standing: cluster?.side.standing,
    properties,
    decompress: (codec, bytes) => slicer.run(decompress(ports.compression, codec, bytes)),
    storeWhole: (filters) => broker.shared.router.storeWhole('connectors', filters),
    publish: (message, owner, tag) => broker.publish(message, owner, tag),
  })
  const kafkaPorts = { ...ports, logger: ports.logger.scope('kafka') }
  // Also with Kafka off: the logs may hold what came by other nodes, or earlier.
  engine.useFormat(new KafkaFormat(kafkaPorts, engine, properties))
  const kafka = composeKafka(config, {
    ports: kafkaPorts,
    properties,
    shared: broker.shared,
    partitions: engine.partitions,
    kv: meta.kv,
    tables: meta.tables,
    nodes,
    standing: cluster?.side.standing,
    roster: cluster?.roster,
  })
  const keepers = (): readonly number[] => (cluster?.roster.members('engine') ?? []).filter((node) => node !== config.nodeId)
  const stored = topicsAnywhere(nodes, engine.topics, keepers)
  const connecting = [...connectorRoutes(new ConnectorService(connectors, ports.clock, nodes)), ...connectorTypeRoutes()]
  const searches = new Searches(ports, engine, properties.decode)
  const routes = [...broker.routes(nodes, stored, searches), ...engineRoutes(nodes, stored, engine), ...connecting, ...kafka.routes]
  return {
    components: [topics, connectors.definitions, engine, broker, claims, ...kafka.components, connectors, searches],
    routes,
    connections: () => broker.connections,
    ingest: connectors.ingest,
    registry: registryRoutes(broker.shared.schemas, broker.shared.guards),
  }
}

/** What the admin port shows of the node. */
export const viewOf = (view: NodeView, host: RaftHost, connections: () => number): AdminView => ({
  ...view,
  raftGroups: () => host.groups().map(raftGroupReport),
  connections,
})
