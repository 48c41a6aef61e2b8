// SPDX-License-Identifier: Apache-2.0
// Creates the manager of dynamic logs, with hooks that register each log for maintenance and shared subscriptions.

import { must } from '#base/assert'
import type { EngineClient, LogId, StorageType } from '#contract/client/engine-client'
import type { Archiving } from '../archive/archiving.ts'
import type { DynamicLogs, LogGroups, LogLifecycle } from '../catalogue/dynamic-logs.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { EngineMeta } from '../engine-options.ts'
import { LogHosting } from '../hosting/log-hosting.ts'
import type { QueueLogs } from '../hosting/queue-logs.ts'
import { ReplicatedLogs } from '../hosting/replicated-logs.ts'
import { type DynamicLogsPorts, StandaloneLogs } from '../hosting/standalone-logs.ts'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { tenantOf } from '../log/tenant-name.ts'
import { purgersOf } from '../maintenance/create-space-reclaimer.ts'
import type { NodeUnread } from '../maintenance/create-unread.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'
import type { RetentionPlans } from '../maintenance/retention-plans.ts'
import type { SpaceReclaimer } from '../maintenance/space-reclaimer.ts'
import type { LogGrowth } from '../partition/log-growth.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { SharedPartitions } from '../partition/shared/shared-partitions.ts'
import type { TenantView } from '../tenant/tenant-view.ts'

export interface LifecycleDeps {
  readonly create: LogLifecycle['create']
  readonly maintenance: Maintenance
  readonly retention: RetentionPlans
  readonly unread: NodeUnread
  readonly partitions: PartitionRegistry
  readonly sharedPartitions: () => SharedPartitions
  readonly queueLogs: QueueLogs
  readonly growth: LogGrowth
  readonly archiving: Archiving | undefined
  /** The open view of a log's tenant. */
  readonly viewOf: (log: LogId) => TenantView | undefined
  readonly onRemoved: (log: LogId) => void
  /** Undefined if disk space is not monitored. */
  readonly diskSpace: SpaceReclaimer | undefined
  /** The files that the stripes of type segment share. */
  readonly segments: SegmentStore
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

export interface DynamicLogsDeps {
  readonly meta: EngineMeta
  readonly groups: LogGroups
  readonly table: LogTable
  /** Undefined on a standalone node. */
  readonly cluster: EngineCluster | undefined
  readonly countMax: number
  readonly append: EngineClient['append']
}

export function createDynamicLogs(ports: DynamicLogsPorts, deps: DynamicLogsDeps, lifecycleDeps: LifecycleDeps): DynamicLogs {
  const { meta, groups, table, cluster, countMax, append } = deps
  const lifecycle = createLifecycle(table, lifecycleDeps)
  if (cluster === undefined) return new StandaloneLogs(ports, meta, groups, table, lifecycle, countMax)
  const hosting = new LogHosting(ports, cluster, groups, table, lifecycle)
  return new ReplicatedLogs(ports, { directory: cluster.directory, cluster, countMax, append }, table, hosting)
}

function createLifecycle(table: LogTable, lifecycleDeps: LifecycleDeps): LogLifecycle {
  const {
    create,
    maintenance,
    retention,
    partitions,
    queueLogs,
    growth,
    viewOf,
    diskSpace,
    segments: sharedFiles,
    metricsOf,
  } = lifecycleDeps
  return {
    create,
    starting: (log) => {
      const view = viewOf(log)
      if (!table.holdsQueues(log)) view?.feed.shares.include(view.shareLog(log), table.describe(log)?.topic)
    },
    opened: (stripe, segments) => {
      const { machine } = stripe
      const description = must(table.describe(machine.log), 'a log that is opened is in the table')
      const { topic, partition, holdsQueues, holdsPartitions } = description
      const tenant = tenantOf(description)
      if (holdsQueues) {
        // A node without data has no files.
        if (segments !== undefined) maintenance.add(machine, queueLogs.add(stripe, segments, metricsOf(machine.storage)))
        return
      }
      if (holdsPartitions) {
        if (machine.stored !== undefined)
          maintenance.add(machine, lifecycleDeps.sharedPartitions().addReplica(tenant, stripe, metricsOf(machine.storage)))
        return
      }
      if (partition !== undefined) {
        // A node without data has no files.
        if (segments === undefined) return
        const kept = partitions.add(tenant, stripe, partition, segments, metricsOf(machine.storage))
        lifecycleDeps.archiving?.onLogOpened(stripe)
        maintenance.add(machine, kept)
        diskSpace?.addPartition(machine.log, kept, segments)
        return
      }
      lifecycleDeps.archiving?.onLogOpened(stripe)
      const files = segments ?? (machine.storage === 'segment' ? sharedFiles : undefined)
      if (topic !== undefined) maintenance.add(machine, retention.of(tenant).add(machine, topic, segments))
      else {
        retention.of(tenant).addStripe(machine, segments)
        maintenance.add(machine, undefined, () => retention.topicLimitsOf(tenant))
      }
      if (machine.stored !== undefined)
        diskSpace?.add(
          { purgers: purgersOf([machine], metricsOf, lifecycleDeps.unread), ...(files && { segments: files }) },
          topic === undefined,
        )
    },
    removed: (log) => {
      viewOf(log)?.feed.shares.exclude(log)
      lifecycleDeps.sharedPartitions().forget(log)
      growth.notify(log)
      lifecycleDeps.onRemoved(log)
    },
    closed: async ({ machine }) => {
      retention.remove(machine.log)
      partitions.remove(machine.log)
      diskSpace?.remove(machine.log)
      lifecycleDeps.archiving?.onLogRemoved(machine)
      const sharedRemoval = lifecycleDeps.sharedPartitions().removeReplica(machine.log)
      await Promise.all([sharedRemoval, queueLogs.remove(machine.log), maintenance.remove(machine)])
    },
  }
}
