// SPDX-License-Identifier: Apache-2.0
// Composes a tenant's topic settings, with the routes that change and explain them, and its held changes.

import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { Broker, BrokerDeps } from '#broker'
import type { ChangeHolder } from '#contract/change/held-change'
import { bestEffort, ESTIMATE_MS_MAX } from '#contract/http/preview'
import type { TopicFacts } from '#contract/topic/explanation'
import type { SizeScope } from '#contract/topic/lifetime'
import { Placements, planOf } from '#contract/topic/placement'
import { storageQuotaOf } from '#contract/topic/storage-quota'
import type { TopicPolicy } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { MessagingEngine } from '#engine'
import {
  type ConfigFacts,
  changeRoutes,
  explainRoute,
  Handovers,
  HeldChanges,
  handoverRoutes,
  LossEstimator,
  OrderRollout,
  storageChanges,
  type TenantChanges,
  TopicEditor,
  TopicHolds,
  TopicSettings,
  topicBehaviours,
  topicSettingsRoutes,
} from '#messaging'
import type { TenantMeta } from '#meta'
import type { NodeArchives } from './archives.ts'

interface TopicsDeps {
  readonly ports: Ports
  readonly meta: TenantMeta
  readonly engine: MessagingEngine
  readonly broker: Broker
  readonly nodes: BrokerDeps['nodes']
  readonly archives: NodeArchives | undefined
  readonly cluster: BrokerDeps['cluster']
  readonly facts: ConfigFacts
  readonly tenancy: BrokerDeps['tenancy']
  readonly tenantChanges: TenantChanges
}

/** `holders` are the other components that hold changes. */
export function composeTopics(
  config: Config,
  { ports, meta, engine, broker, nodes, archives, cluster, facts, tenancy, tenantChanges }: TopicsDeps,
  holders: readonly ChangeHolder[],
) {
  const partitionedTopics = () => broker.partitionedTopics()
  const placementsOf = (policy: TopicPolicy) => new Placements(planOf(policy, { isCluster: config.metaAddrs.length > 0 }))
  const apply = (resolver: TopicResolver): void => {
    // The engine comes first, because the broker then places its topics again.
    engine.setTopics(resolver)
    broker.setTopics(resolver)
    handovers.replan()
  }
  const quota = () => (tenancy.kind === 'tenant' ? storageQuotaOf(tenancy.tenant()) : undefined)
  const rollout: OrderRollout = new OrderRollout({
    ports,
    meta,
    nodes,
    views: broker.shared.messaging.views,
    isEngine: config.roles.includes('engine'),
    onChange: () => settings.resolveAgain(),
  })
  const order = { orderKeys: () => rollout.keys, stripes: () => engine.lineage.count }
  const views = () => [...broker.shared.messaging.views.all(), ...broker.protocols.flatMap((protocol) => protocol.implicitViews?.() ?? [])]
  const settings = new TopicSettings(config, { ...facts, ...order, ports, meta, archives, partitionedTopics, views, quota, apply })
  const handovers: Handovers = new Handovers({
    ports: { ...ports, logger: ports.logger.scope('storage') },
    meta,
    engine,
    nodes,
    router: broker.shared.messaging.router,
    roster: cluster?.roster,
    isBroker: config.roles.includes('broker'),
    plan: () => placementsOf(settings.resolver.policy).plan,
    firstPlan: () => placementsOf(settings.resolver.policy.beforeFinalizing()).plan,
  })
  const editor = new TopicEditor(
    meta,
    settings,
    (row, policy) => broker.validateTopic(row, policy) ?? archives?.conflictOf(row),
    storageChanges(handovers, placementsOf),
    (row) => broker.guards.exemptionOf(row),
  )
  const estimator = new LossEstimator(ports.clock, engine)
  const ofProtocols = broker.protocols.flatMap(({ changeHolder }) => changeHolder ?? [])
  const changes = new HeldChanges([new TopicHolds(settings, editor), ...ofProtocols, ...holders], estimator, tenantChanges)
  const factsOf = (topic: string): TopicFacts => ({
    partitions: partitionedTopics().find(({ name }) => name === topic),
    isCluster: config.metaAddrs.length > 0,
    hasOneStripe: order.stripes() === 1,
    isForcedDurable: broker.shared.messaging.router.isForcedDurable(topic),
  })
  const lifetimesOf = async (topic: string, { partitions, isForcedDurable }: TopicFacts, scopes: readonly SizeScope[]) => {
    const resolved = settings.resolver.resolve(topic)
    const [storage, model] = [resolved.value('storage'), resolved.value('model')]
    if (partitions === undefined && !isForcedDurable && (storage === 'memory' || !resolved.value('offline'))) return []
    const place = partitions === undefined ? ({ storage: storage === 'rocksdb' ? storage : 'segment', model } as const) : 'partitions'
    return await bestEffort(ports.clock, ESTIMATE_MS_MAX.dryRun, engine.lifetimesOf(topic, place, scopes))
  }
  return {
    rollout,
    settings,
    handovers,
    changes,
    keptBehaviours: () =>
      topicBehaviours({
        resolver: settings.resolver,
        partitioned: partitionedTopics(),
        views: broker.shared.messaging.views.all(),
        rollout,
        compatibility: meta.compatibility,
        isCluster: config.metaAddrs.length > 0,
        estimator,
      }),
    routes: [
      () => topicSettingsRoutes(editor, estimator),
      () => handoverRoutes(handovers),
      () => explainRoute({ settings, changes, factsOf, lifetimesOf, views: () => broker.shared.messaging.views.all() }),
      () => changeRoutes(changes),
    ],
  }
}
