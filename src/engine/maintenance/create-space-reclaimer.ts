// SPDX-License-Identifier: Apache-2.0
// Creates the disk space manager with its monitor of unread messages, and registers the initial stripes.

import { ignoreFailure } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { LogId, StorageType } from '#contract/client/engine-client'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import { LogPurger } from '../log/maintenance/log-purger.ts'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import { keysOfLog } from '../log/store/key-layout.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { tenantOf } from '../log/tenant-name.ts'
import { type MonitoredLog, UnreadMonitor, type UnreadMonitorDeps } from '../unread/unread-monitor.ts'
import type { NodeUnread } from './create-unread.ts'
import type { Maintenance } from './maintenance.ts'
import { type DiskSpaceDeps, type DiskSpaceOptions, SpaceReclaimer } from './space-reclaimer.ts'

export interface DiskSpaceWiring extends Pick<DiskSpaceDeps, 'pause' | 'resume' | 'relieve' | 'queueUsage' | 'excessBytes'> {
  readonly unread: NodeUnread
  readonly partitions: UnreadMonitorDeps['partitions']
  /** Called when the refused filters may have changed. */
  readonly onPressure: () => void
  readonly table: LogTable
  /** Undefined on a standalone node. */
  readonly cluster: () => Pick<EngineCluster, 'has' | 'retainedUpTo' | 'isQuorumShortOfSpace'> | undefined
  readonly maintenance: Maintenance
  /** The files that the stripes of type segment share. */
  readonly segments: SegmentStore
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

export function createSpaceReclaimer(
  { kv, clock, logger, crash }: Pick<Ports, 'kv' | 'clock' | 'logger' | 'crash'>,
  options: DiskSpaceOptions,
  deps: DiskSpaceWiring,
): { readonly reclaimer: SpaceReclaimer; readonly monitor: UnreadMonitor } {
  const { table, cluster, maintenance, segments, metricsOf, unread, partitions, onPressure, ...passed } = deps
  const tableBytes = (): number => kv.tableBytes?.() ?? 0
  const monitor: UnreadMonitor = new UnreadMonitor({
    ...{ clock, logger, crash, partitions, tableBytes },
    disk: options.disk,
    surveys: unread.surveys,
    isClustered: () => cluster() !== undefined,
    freeMinBytes: () => reclaimer.freeMinBytes,
    logs: () => table.all.flatMap(({ machine }) => (maintenance.has(machine.log) ? monitoredLog(table, machine, unread) : [])),
    fileBytes: () => reclaimer.fileBytes,
    onAssessed: () => {
      onPressure()
      // Appends that other nodes forward trigger no check of their own.
      reclaimer.check()
    },
  })
  const reclaimer = new SpaceReclaimer(options, {
    unread: () => monitor,
    tenantOf: (log) => table.tenantOf(log),
    ...passed,
    clock,
    logger,
    runExclusive: (work) => maintenance.runExclusive(work),
    mayDrop: (log) => cluster()?.isQuorumShortOfSpace(log) !== false || table.get(log)?.machine.isPartial === true,
    advanceMarks: () => advanceMarks(table.all, cluster()),
    tableBytes,
    compact: async (log) => kv.compact?.(keysOfLog(log)),
    removeObsoleteFiles: async () => kv.removeObsoleteFiles?.(),
    tableBytesOf: async (log) => (await kv.rangeBytes?.(keysOfLog(log))) ?? 0,
    storedBytesOf: (log) => table.get(log)?.machine.stored?.writer.storedBytes ?? 0,
  })
  const machines = table.all.map(({ machine }) => machine)
  const ofType = (type: StorageType): readonly StripeMachine[] => machines.filter(({ storage }) => storage === type)
  reclaimer.add({ purgers: purgersOf(ofType('segment'), metricsOf, unread), segments })
  reclaimer.add({ purgers: purgersOf(ofType('rocksdb'), metricsOf, unread) }, true)
  return { reclaimer, monitor }
}

function monitoredLog(table: LogTable, machine: StripeMachine, { runsOf }: NodeUnread): readonly MonitoredLog[] {
  const description = table.describe(machine.log)
  if (description === undefined || description.holdsQueues || description.partition !== undefined || machine.isPartial) return []
  return [{ tenant: tenantOf(description), machine, unread: description.holdsPartitions ? undefined : runsOf(machine) }]
}

/** Starts to advance the followers' retained marks, beyond which no record can be removed. */
export function advanceMarks(stripes: readonly Stripe[], peers: ReturnType<DiskSpaceWiring['cluster']>): void {
  for (const { log, end, retained } of stripes.map(({ machine }) => machine))
    if (peers?.has(log) === true) retained.advance(end, (position) => peers.retainedUpTo(log, position)).catch(ignoreFailure)
}

export const purgersOf = (
  machines: readonly StripeMachine[],
  metricsOf: (storage: StorageType) => StripeMetrics,
  { runsOf }: NodeUnread,
): ReadonlyMap<LogId, LogPurger> =>
  new Map(machines.map((machine) => [machine.log, new LogPurger(machine, metricsOf(machine.storage), runsOf(machine))]))
