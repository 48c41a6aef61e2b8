// SPDX-License-Identifier: Apache-2.0
// Composes one tenant's messaging stack: the broker, protocols, connectors and searches, over that tenant's view of the cluster.

import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { acceptsClients, Broker, type BrokerDeps, type ProtocolFactory, registryRoutes } from '#broker'
import type { ChangeHolder } from '#contract/change/held-change'
import type { AuditFeed } from '#contract/client/audit'
import type { RescueKind } from '#contract/client/rescue'
import type { TransactionBarrier } from '#contract/client/transaction-barrier'
import type { Ingest } from '#contract/http/ingest'
import type { ManagementApi } from '#contract/http/management'
import type { RegistryRoute } from '#contract/http/registry-route'
import type { RouteSource } from '#contract/http/route'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { clusterTopicDirectory, type MessagingEngine, topicRoutes, unreadRoute } from '#engine'
import type { ConfigFacts, HeldChanges, TenantChanges, TopicSettings } from '#messaging'
import type { TenantMeta } from '#meta'
import { Searches } from '#search'
import type { PendingRemovals } from '../restore/pending-removals.ts'
import type { StackArchives } from './archives.ts'
import { composeConnectors } from './connectors.ts'
import { composeTopics } from './topics.ts'

export interface StackDeps extends Omit<BrokerDeps, 'meta' | 'engine' | 'topics' | 'searches' | 'isSet'> {
  readonly meta: TenantMeta
  readonly engine: MessagingEngine
  readonly protocols: readonly ProtocolFactory[]
  readonly auditFeed: AuditFeed
  readonly archives: StackArchives
  readonly facts: ConfigFacts
  readonly removals: PendingRemovals
  readonly tenantChanges: TenantChanges
  /** Those outside the stack that hold changes of this tenant. */
  readonly changeHolders: readonly ChangeHolder[]
}

export interface Stack {
  readonly broker: Broker
  readonly meta: TenantMeta
  readonly topics: TopicSettings
  readonly changes: HeldChanges
  /** The settings that decide how messages are stored. They start before the engine. */
  readonly settings: readonly Component[]
  readonly components: readonly Component[]
  /** The subset of `settings` and `components` that is needed to read stored messages. */
  readonly forReading: { readonly settings: readonly Component[]; readonly handovers: Component }
  rescueOf(kind: RescueKind['kind']): RescueKind | undefined
  readonly routes: readonly RouteSource[]
  readonly ingest: Ingest
  readonly registry: readonly RegistryRoute[]
  readonly management: ManagementApi | undefined
  readonly transactionBarrier: TransactionBarrier | undefined
}

export function composeStack(
  config: Config,
  { protocols, auditFeed, archives, facts, removals, tenantChanges, changeHolders, ...deps }: StackDeps,
): Stack {
  const { ports, meta, engine, nodes, cluster } = deps
  const otherEngines = (): readonly number[] => (cluster?.roster.members('engine') ?? []).filter((node) => node !== config.nodeId)
  const stored = clusterTopicDirectory(nodes, engine, otherEngines)
  const quota = deps.tenancy.kind === 'tenant' ? deps.tenancy.quota : undefined
  for (const key of ['sessions', 'subscriptions'] as const)
    quota?.countStored(
      key,
      () => meta.usage()[key],
      () => meta.catchUpUsage(),
    )
  quota?.storage.countMetadata(() => meta.storedBytes())
  const searches: Searches = new Searches(ports, engine, {
    properties: decodeMessageProperties,
    schemas: () => broker.catalog,
    isBirthCovered: (topic, timeMs) => connectors.births.covers(topic, timeMs),
    quota,
  })
  const broker = new Broker({ ...deps, topics: stored, searches, isSet: facts.isSet }, config, protocols)
  const services = { meta, engine, broker, nodes, searches, audit: auditFeed, secrets: deps.secrets }
  const { connectors, sites, changes, routes } = composeConnectors(ports, config, services, cluster)
  const topics = composeTopics(config, { ...deps, broker, archives, facts, tenantChanges }, [changes, ...changeHolders])
  const unread = unreadRoute(nodes, engine, (id) => (deps.tenancy.kind === 'default' ? deps.tenancy.tenants.numbered(id)?.name : undefined))
  const holds = retentionHolds(engine, [broker, sites])
  const listeners = broker.components.filter(acceptsClients)
  return {
    broker,
    meta,
    forReading: { settings: [broker.shared.messaging.views, topics.settings], handovers: topics.handovers },
    rescueOf: (kind) => broker.protocols.map(({ rescue }) => rescue?.()).find((one) => one?.kind === kind),
    topics: topics.settings,
    changes: topics.changes,
    settings: [broker.shared.messaging.views, topics.settings, connectors.definitions, sites.definitions],
    components: [
      topics.handovers,
      connectors.connectionEvents,
      ...broker.components.filter((component) => !acceptsClients(component)),
      holds,
      removals.of(meta.tenant),
      ...listeners,
      connectors,
      sites,
      searches,
      topics.changes,
    ],
    routes: [...broker.routes, () => topicRoutes(stored), unread, ...topics.routes, ...routes],
    transactionBarrier: broker.protocols.find((protocol) => protocol.transactionBarrier)?.transactionBarrier,
    management: broker.protocols.find((protocol) => protocol.management)?.management,
    ingest: connectors.ingest,
    registry: registryRoutes(broker.schemas, broker.guards),
  }
}

/** Starts once the protocols have loaded their readers' tables, and before clients are served. */
const retentionHolds = (engine: MessagingEngine, holders: readonly Pick<Broker, 'reportRetentionHolds'>[]): Component => ({
  name: 'claims',
  start: async () =>
    engine.setHoldSource(async (sink) => {
      for (const holder of holders) await holder.reportRetentionHolds(sink)
    }),
  stop: async () => {},
})
