// SPDX-License-Identifier: Apache-2.0
// Creates the manager of dynamic logs, with hooks that register each log for maintenance and shared subscriptions.
import { must } from '#base/assert'
import type { EngineClient, StorageType } from '#contract/client/engine-client'
import type { Archiving } from '../../archive/archiving.ts'
import type { EngineCluster } from '../../cluster/engine-cluster.ts'
import type { ShareLog } from '../../interest/share-consumer.ts'
import type { ShareTable } from '../../interest/share-table.ts'
import type { SegmentStore } from '../../log/care/segment-retention.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import { clearingsOf } from '../care/create-room-keeper.ts'
import type { RetentionPlan } from '../care/retention-plan.ts'
import type { RoomKeeper } from '../care/room-keeper.ts'
import type { Upkeep } from '../care/upkeep.ts'
import type { EngineMeta } from '../engine-options.ts'
import type { LogTable } from '../log-table.ts'
import type { LogGrowth } from '../partition/log-growth.ts'
import type { PartitionCare } from '../partition/partition-care.ts'
import { IndependentLogs, type IndependentLogsPorts } from './independent-logs.ts'
import type { LogCare, LogGroups, OwnLogs } from './own-logs.ts'
import { ReplicatedLogs } from './replicated-logs.ts'

export interface LogCarers {
  readonly create: LogCare['create']
  readonly upkeep: Upkeep
  readonly retention: RetentionPlan
  readonly partitions: PartitionCare
  readonly growth: LogGrowth
  readonly archiving: Archiving | undefined
  readonly shares: ShareTable
  readonly shareLog: (machine: StripeMachine) => ShareLog
  /** Undefined if disk space is not monitored. */
  readonly room: RoomKeeper | undefined
  /** The files that the stripes of type segment share. */
  readonly segments: SegmentStore
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

export interface OwnLogsParts {
  readonly meta: EngineMeta
  readonly groups: LogGroups
  readonly table: LogTable
  /** Undefined on a standalone node. */
  readonly cluster: EngineCluster | undefined
  readonly countMax: number
  readonly append: EngineClient['append']
}

export function createOwnLogs(ports: IndependentLogsPorts, parts: OwnLogsParts, carers: LogCarers): OwnLogs {
  const { meta, groups, table, cluster, countMax, append } = parts
  const care = createLogCare(table, carers)
  if (cluster === undefined) return new IndependentLogs(ports, meta, groups, table, care, countMax)
  return new ReplicatedLogs(ports, { directory: cluster.directory, cluster, countMax, append }, groups, table, care)
}

function createLogCare(table: LogTable, carers: LogCarers): LogCare {
  const { create, upkeep, retention, partitions, growth, shares, shareLog, room, segments: sharedFiles, metricsOf } = carers
  return {
    create,
    begins: ({ machine }) => shares.include(shareLog(machine), table.describe(machine.log)?.topic),
    opened: (stripe, segments) => {
      const { machine } = stripe
      const { topic, partition } = must(table.describe(machine.log), 'a log that is opened is in the table')
      if (partition !== undefined) {
        // A node without data has no files.
        if (segments === undefined) return
        const kept = partitions.add(stripe, partition, segments, metricsOf(machine.storage))
        carers.archiving?.onLogOpened(stripe)
        upkeep.add(machine, kept)
        room?.addPartition(machine.log, kept, segments)
        return
      }
      carers.archiving?.onLogOpened(stripe)
      const files = segments ?? (machine.storage === 'segment' ? sharedFiles : undefined)
      if (topic !== undefined) upkeep.add(machine, retention.add(machine, topic, segments))
      else {
        retention.addStripe(machine)
        upkeep.add(machine)
      }
      if (machine.stored !== undefined) room?.add({ clearings: clearingsOf([machine], metricsOf), ...(files && { segments: files }) })
    },
    closed: async ({ machine }) => {
      shares.exclude(machine.log)
      retention.remove(machine.log)
      partitions.remove(machine.log)
      room?.remove(machine.log)
      carers.archiving?.onLogRemoved(machine)
      if (machine.storage !== 'memory') growth.tell(machine.log)
      await upkeep.remove(machine)
    },
  }
}
