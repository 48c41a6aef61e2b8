// SPDX-License-Identifier: Apache-2.0
// Wires up the transaction coordinator and its request handlers.

import type { WriteGate } from '#base/async/write-gate'
import type { Component } from '#base/component'
import type { TransactionBarrier } from '#contract/client/transaction-barrier'
import type { KafkaContext } from '../context.ts'
import { findCoordinatorService } from '../group/service/find-coordinator.ts'
import type { GroupDeps } from '../group/service/group-deps.ts'
import { ProducerIds } from '../produce/producer-ids.ts'
import type { Service } from '../service.ts'
import type { KafkaTopics } from '../topic/topic.ts'
import { ClusterBarrier } from './cluster-barrier.ts'
import { ClusterTransactions } from './cluster-transactions.ts'
import { TransactionCoordinator } from './coordinator.ts'
import { OrphanSweeper } from './orphan-sweeper.ts'
import { ParticipantWriter } from './participant-writer.ts'
import { adminServices } from './service/admin-services.ts'
import { producerServices } from './service/producer-services.ts'
import { txnOffsetCommitService } from './service/txn-offset-commit.ts'
import { slotOfId } from './slot.ts'
import { Slots } from './slots.ts'

export interface TransactionComponents {
  /** To be started after the groups. */
  readonly components: readonly Component[]
  readonly services: readonly Service[]
  readonly cluster: ClusterTransactions
  readonly barrier: TransactionBarrier
}

/** `groups` is undefined on a node that serves no Kafka clients. Such a node may still lead partitions. */
export function composeTransactions(context: KafkaContext, topics: KafkaTopics, groups: GroupDeps | undefined): TransactionComponents {
  const { ports, nodes, partitions } = context
  ports.metrics.gauge(
    'robustmq_kafka_transaction_age_seconds',
    'Age of the oldest open transaction in the partitions that this node leads.',
    () => partitions.openTransactions().reduce((oldest, { sinceMs }) => Math.max(oldest, (ports.clock.realtime() - sinceMs) / 1000), 0),
  )
  const barrierOf = (gate?: WriteGate): TransactionBarrier =>
    new ClusterBarrier(ports.random.stream('transaction barrier'), context.kvShards, nodes, gate)
  if (groups === undefined) {
    const cluster = new ClusterTransactions(ports.clock, nodes, topics, undefined)
    return { components: [new OrphanSweeper(context, cluster, undefined)], services: [], cluster, barrier: barrierOf() }
  }
  const producerIds = new ProducerIds(context.kv)
  const slots = new Slots(context, groups.brokers, producerIds)
  const coordinator = new TransactionCoordinator(
    context,
    slots,
    producerIds,
    new ParticipantWriter(partitions, topics, groups.coordinator, nodes),
  )
  const cluster = new ClusterTransactions(ports.clock, nodes, topics, coordinator)
  const deps = { context, coordinator, cluster, producerIds, groups }
  const services = [
    findCoordinatorService(groups, { nodeOf: (id) => slots.nodeOf(slotOfId(id)) }),
    ...producerServices(deps),
    txnOffsetCommitService(deps),
    ...adminServices(deps),
  ]
  const components = [coordinator, new OrphanSweeper(context, cluster, groups.coordinator)]
  return { components, services, cluster, barrier: barrierOf(slots.gate) }
}
