// SPDX-License-Identifier: Apache-2.0
// Composes a tenant's topic settings, with the routes that change and explain them, and its held changes.

import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { Broker, BrokerDeps } from '#broker'
import type { ChangeHolder } from '#contract/change/held-change'
import { bestEffort, ESTIMATE_MS_MAX } from '#contract/http/preview'
import type { TopicFacts } from '#contract/topic/explanation'
import type { SizeScope } from '#contract/topic/lifetime'
import { firstPlanOf, type PlacementFacts, Placements, planOf } from '#contract/topic/placement'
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
  storageChanges,
  type TenantChanges,
  TopicEditor,
  TopicHolds,
  TopicSettings,
  topicSettingsRoutes,
} from '#messaging'
import type { TenantMeta } from '#meta'
import type { StackArchives } from './archives.ts'

interface TopicsDeps {
  readonly ports: Ports
  readonly meta: TenantMeta
  readonly engine: MessagingEngine
  readonly broker: Broker
  readonly nodes: BrokerDeps['nodes']
  readonly archives: StackArchives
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
  const placementFacts = (): PlacementFacts => ({
    isCluster: config.metaAddrs.length > 0,
    movesSparkplug: meta.compatibility.has('sparkplugInSharedStripes'),
  })
  const placementsOf = (policy: TopicPolicy) => new Placements(planOf(policy, placementFacts()))
  const apply = (resolver: TopicResolver): void => {
    // The engine comes first, because the broker then places its topics again.
    engine.setTopics(resolver)
    broker.setTopics(resolver)
    handovers.replan()
  }
  const quota = () => (tenancy.kind === 'tenant' ? storageQuotaOf(tenancy.tenant()) : undefined)
  const stripes = (): number => engine.lineage.count
  const views = () => [...broker.shared.messaging.views.all(), ...broker.protocols.flatMap((protocol) => protocol.implicitViews?.() ?? [])]
  const settings = new TopicSettings(config, { ...facts, stripes, ports, meta, archives, partitionedTopics, views, quota, apply })
  const handovers: Handovers = new Handovers({
    ports: { ...ports, logger: ports.logger.scope('storage') },
    meta,
    engine,
    nodes,
    router: broker.shared.messaging.router,
    roster: cluster?.roster,
    isBroker: config.roles.includes('broker'),
    plan: () => placementsOf(settings.resolver.policy).plan,
    firstPlan: () => firstPlanOf(settings.resolver.policy, placementFacts()),
  })
  const editor = new TopicEditor(
    meta,
    settings,
    (row, policy) => broker.validateTopic(row, policy) ?? archives.conflictOf(row),
    storageChanges(handovers, placementsOf),
  )
  const estimator = new LossEstimator(ports.clock, engine)
  const ofProtocols = broker.protocols.flatMap(({ changeHolder }) => changeHolder ?? [])
  const changes = new HeldChanges([new TopicHolds(settings, editor), ...ofProtocols, ...holders], estimator, tenantChanges)
  const factsOf = (topic: string): TopicFacts => ({
    partitions: partitionedTopics().find(({ name }) => name === topic),
    isCluster: config.metaAddrs.length > 0,
    hasOneStripe: stripes() === 1,
    tenant: tenancy.kind === 'tenant' ? tenancy.tenant().settings : undefined,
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
    settings,
    handovers,
    changes,
    routes: [
      () => topicSettingsRoutes(editor, estimator),
      () => handoverRoutes(handovers),
      () => explainRoute({ settings, factsOf, lifetimesOf, views: () => broker.shared.messaging.views.all() }),
      () => changeRoutes(changes),
    ],
  }
}
