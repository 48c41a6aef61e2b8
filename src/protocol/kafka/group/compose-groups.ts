// SPDX-License-Identifier: Apache-2.0
// Wires up the group coordinator and its request handlers.
import type { Component } from '#base/component'
import { servesKafka } from '../cluster/live-brokers.ts'
import type { KafkaContext } from '../context.ts'
import type { Service } from '../service.ts'
import type { TopicDeps } from '../topic/topic-deps.ts'
import { Coordinator } from './coordinator.ts'
import type { GroupDirectory } from './group-directory.ts'
import { OffsetRewinder, type RewinderDeps } from './offset-rewinder.ts'
import { ClusterGroups } from './operator/cluster-groups.ts'
import { GroupMetrics } from './operator/group-metrics.ts'
import { LagCalculator } from './operator/lag.ts'
import { LocalGroups, type OffsetLookups } from './operator/local-groups.ts'
import { adminServices } from './service/admin-services.ts'
import { classicServices } from './service/classic-services.ts'
import { consumerHeartbeatService } from './service/consumer-heartbeat.ts'
import type { GroupDeps } from './service/group-deps.ts'
import { offsetCommitService } from './service/offset-commit.ts'
import { offsetServices } from './service/offset-services.ts'

export interface GroupComponents {
  /** To be started after topics and brokers, and before the listener. */
  readonly components: readonly Component[]
  readonly services: readonly Service[]
  readonly directory: GroupDirectory
  /** Absent on a node that serves no Kafka clients. */
  readonly deps?: GroupDeps
}

export function composeGroups(
  context: KafkaContext,
  { topics, brokers, groupSettings }: TopicDeps,
  lookups: OffsetLookups & Pick<RewinderDeps, 'ends'>,
): GroupComponents {
  const { ports, nodes } = context
  if (!servesKafka(context)) return { components: [], services: [], directory: new ClusterGroups(nodes, undefined) }
  const rebalances = ports.metrics.counter(
    'robustmq_kafka_group_rebalances_total',
    'Rebalances of the consumer groups that this node coordinates.',
  )
  const commits = ports.metrics.counter('robustmq_kafka_offset_commits_total', 'Requests that have committed offsets.')
  const rewinder = new OffsetRewinder({ topics, epochs: topics.epochs, ends: lookups.ends, shared: context.partitions.shared })
  const coordinator = new Coordinator({ ...context, groupSettings, rewinder }, brokers, topics, rebalances, lookups.shares)
  const deps: GroupDeps = { ports, coordinator, brokers, topics, commits, announceReader: context.shared.messaging.announceReader }
  const startRound = (): LagCalculator => {
    lookups.ends.startRound()
    return new LagCalculator(topics, lookups.ends, lookups.shares)
  }
  return {
    deps,
    components: [coordinator, new GroupMetrics(ports, coordinator, startRound, context.shared.observers.backlogs)],
    services: groupServices(deps),
    directory: new ClusterGroups(nodes, new LocalGroups(deps, lookups)),
  }
}

export const groupServices = (deps: GroupDeps): readonly Service[] => [
  ...classicServices(deps),
  consumerHeartbeatService(deps),
  offsetCommitService(deps),
  ...offsetServices(deps),
  ...adminServices(deps),
]
