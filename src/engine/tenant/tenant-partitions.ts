// SPDX-License-Identifier: Apache-2.0
// Restricts the node's partitions to those of one tenant.
import type { PartitionClient } from '#contract/client/partition-client'
import type { SharedPartitionClient } from '#contract/client/shared-partition-client'
import type { TenantScope } from '../catalogue/tenant-scope.ts'
import { NO_LOG } from '../log/tenant-name.ts'
import type { LogGrowth } from '../partition/log-growth.ts'
import type { MemoryPartitions } from '../partition/memory-partitions.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { Partitions } from '../partition/partitions.ts'
import type { SharedPartitions } from '../partition/shared/shared-partitions.ts'

export interface NodePartitions {
  readonly partitions: Partitions
  readonly sharedPartitions: SharedPartitions
  readonly memoryPartitions: MemoryPartitions
  readonly partitionRegistry: PartitionRegistry
}

/** `growth` reports the tenant's logs alone. */
export function tenantPartitions(scope: TenantScope, node: NodePartitions, growth: LogGrowth): PartitionClient {
  const { tenant, own } = scope
  const { partitions, memoryPartitions, partitionRegistry } = node
  return {
    shared: tenantSharedPartitions(scope, node.sharedPartitions),
    find: (partition) => partitions.find(tenant, partition),
    create: (partition, replicas) => scope.whileOpen(() => partitions.create(tenant, partition, replicas)),
    openInMemory: (partition, start) => scope.whileOpen(() => memoryPartitions.open(tenant, partition, start)),
    remove: (partition) => scope.whileOpen(() => partitions.remove(tenant, partition)),
    setRetentionLookup: (lookup, owner = '') => {
      if (!scope.isClosed) partitionRegistry.setRetentionLookup(tenant, lookup, owner)
    },
    replicaSetOf: (log) => partitions.replicaSetOf(own(log)),
    bytesOf: (log) => memoryPartitions.bytesOf(own(log)) ?? partitionRegistry.bytesOf(own(log)),
    producersOf: (log) => partitions.producersOf(own(log)),
    offsetsOf: (log) => partitions.offsetsOf(own(log)),
    beginTransaction: (log, ...owner) => partitions.beginTransaction(own(log), ...owner),
    endTransaction: (log, marker) => partitions.endTransaction(own(log), marker),
    openTransactions: () => partitions.openTransactions(tenant),
    catchUp: (logs) => partitions.catchUp(logs.map(own)),
    watch: (grown) => growth.watch(grown),
    expectGrowth: (log) => partitions.expectGrowth(own(log)),
    startAt: (log, position) => partitions.startAt(own(log), position),
    trim: (log, position) => partitions.trim(own(log), position),
    packedAt: (log, timeMs, from) => (memoryPartitions.has(own(log)) ? memoryPartitions : partitions).packedAt(own(log), timeMs, from),
    endOfMatching: (log, filter) => partitions.endOfMatching(own(log), filter),
  }
}

function tenantSharedPartitions(scope: TenantScope, shared: SharedPartitions): SharedPartitionClient {
  const { tenant, own } = scope
  return {
    layoutOf: (topic, replicas) => shared.layoutOf(tenant, topic, replicas),
    find: (layout, partition) => shared.find(tenant, layout, partition),
    create: (layout, partition) => scope.whileOpen(() => shared.create(tenant, layout, partition)),
    append: (log, append, deadlineMs, done) => shared.append(scope.isClosed ? NO_LOG : own(log), append, deadlineMs, done),
    offsetsOf: (log, partition) => shared.offsetsOf(own(log), partition),
    refresh: (log, topicId) => shared.refresh(own(log), topicId),
    catchUp: (log, topicId) => shared.catchUp(own(log), topicId),
    watch: (grown) => scope.untilClosed(() => shared.watch(tenant, grown)),
    expectGrowth: (log, topicId) => shared.expectGrowth(own(log), topicId),
    read: (log, partition, from, bytesMax) => shared.read(own(log), partition, from, bytesMax),
    packedAt: (log, partition, timeMs, from) => shared.packedAt(own(log), partition, timeMs, from),
    offsetAt: (log, partition, position) => shared.offsetAt(own(log), partition, position),
    producersOf: (log, partition) => shared.producersOf(own(log), partition),
    trim: (log, partition, offset) => shared.trim(own(log), partition, offset),
    localTopics: () => shared.localTopics(tenant),
    removeTopic: (log, topicId) => shared.removeTopic(own(log), topicId),
  }
}
