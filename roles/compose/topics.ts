// SPDX-License-Identifier: Apache-2.0
// Composes a tenant's topic settings, with the routes that change and explain them, and its held changes.

import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { Broker, BrokerDeps } from '#broker'
import type { ChangeHolder } from '#contract/change/held-change'
import type { TopicFacts } from '#contract/topic/explanation'
import { Placements, planOf } from '#contract/topic/placement'
import { storageQuotaOf } from '#contract/topic/storage-quota'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { MessagingEngine } from '#engine'
import {
  type ConfigFacts,
  changeRoutes,
  explainRoute,
  HeldChanges,
  LossEstimator,
  OrderRollout,
  TopicEditor,
  TopicHolds,
  TopicSettings,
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
  readonly facts: ConfigFacts
  readonly tenancy: BrokerDeps['tenancy']
}

/** `holders` are the other components that hold changes. */
export function composeTopics(
  config: Config,
  { ports, meta, engine, broker, nodes, archives, facts, tenancy }: TopicsDeps,
  holders: readonly ChangeHolder[],
) {
  const partitionedTopics = () => broker.protocols.flatMap((protocol) => protocol.partitionedTopics?.() ?? [])
  const apply = (resolver: TopicResolver): void => {
    // The engine comes first, because the broker then places its topics again.
    engine.setTopics(resolver)
    engine.setPlacements(new Placements(planOf(resolver.policy, { isCluster: config.metaAddrs.length > 0 })))
    broker.setTopics(resolver)
  }
  const quota = () => (tenancy.kind === 'tenant' ? storageQuotaOf(tenancy.tenant()) : undefined)
  const rollout: OrderRollout = new OrderRollout({
    ports,
    meta,
    nodes,
    views: broker.shared.messaging.views,
    isEngine: config.roles.includes('engine'),
    onChange: () => settings.onOrderKeysChanged(),
  })
  const order = { orderKeys: () => rollout.keys, stripes: () => engine.lineage.count }
  const settings = new TopicSettings(config, { ...facts, ...order, ports, meta, archives, partitionedTopics, quota, apply })
  const editor = new TopicEditor(meta, settings, (row, policy) => broker.validateTopic(row, policy) ?? archives?.conflictOf(row))
  const changes = new HeldChanges([
    new TopicHolds(settings, editor),
    ...broker.protocols.flatMap(({ changeHolder }) => changeHolder ?? []),
    ...holders,
  ])
  const factsOf = (topic: string): TopicFacts => ({
    partitions: partitionedTopics().find(({ name }) => name === topic),
    isCluster: config.metaAddrs.length > 0,
    hasOneStripe: order.stripes() === 1,
    isForcedDurable: broker.shared.messaging.router.isForcedDurable(topic),
  })
  const estimator = new LossEstimator(ports.clock, engine)
  return {
    rollout,
    settings,
    changes,
    routes: [...topicSettingsRoutes(editor, estimator), explainRoute(settings, changes, factsOf), ...changeRoutes(changes, estimator)],
  }
}
