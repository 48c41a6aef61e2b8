// SPDX-License-Identifier: Apache-2.0
// Creates the disk space manager and registers the initial stripes.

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
import type { Maintenance } from './maintenance.ts'
import { type DiskSpaceDeps, type DiskSpaceOptions, SpaceReclaimer } from './space-reclaimer.ts'

export interface DiskSpaceWiring
  extends Pick<DiskSpaceDeps, 'pause' | 'resume' | 'relieve' | 'queueUsage' | 'holdSources' | 'tenantOf' | 'endsOf' | 'excessBytes'> {
  readonly table: LogTable
  /** Undefined on a standalone node. */
  readonly cluster: () => Pick<EngineCluster, 'has' | 'retainedUpTo' | 'isQuorumShortOfSpace'> | undefined
  readonly maintenance: Maintenance
  /** The files that the stripes of type segment share. */
  readonly segments: SegmentStore
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

export function createSpaceReclaimer(
  { kv, clock, logger }: Pick<Ports, 'kv' | 'clock' | 'logger'>,
  options: DiskSpaceOptions,
  deps: DiskSpaceWiring,
): SpaceReclaimer {
  const { table, cluster, maintenance, segments, metricsOf, ...passed } = deps
  const reclaimer = new SpaceReclaimer(options, {
    ...passed,
    clock,
    logger,
    runExclusive: (work) => maintenance.runExclusive(work),
    mayDrop: (log) => cluster()?.isQuorumShortOfSpace(log) !== false || table.get(log)?.machine.isPartial === true,
    advanceMarks: () => advanceMarks(table.all, cluster()),
    tableBytes: () => kv.tableBytes?.() ?? 0,
    compact: async (log) => kv.compact?.(keysOfLog(log)),
    storedBytesOf: (log) => table.get(log)?.machine.stored?.writer.storedBytes ?? 0,
  })
  const machines = table.all.map(({ machine }) => machine)
  const ofType = (type: StorageType): readonly StripeMachine[] => machines.filter(({ storage }) => storage === type)
  reclaimer.add({ purgers: purgersOf(ofType('segment'), metricsOf), segments })
  reclaimer.add({ purgers: purgersOf(ofType('rocksdb'), metricsOf) }, true)
  return reclaimer
}

/** Starts to advance the followers' retained marks, beyond which no record can be removed. */
export function advanceMarks(stripes: readonly Stripe[], peers: ReturnType<DiskSpaceWiring['cluster']>): void {
  for (const { log, end, retained } of stripes.map(({ machine }) => machine))
    if (peers?.has(log) === true) retained.advance(end, (position) => peers.retainedUpTo(log, position)).catch(ignoreFailure)
}

export const purgersOf = (
  machines: readonly StripeMachine[],
  metricsOf: (storage: StorageType) => StripeMetrics,
): ReadonlyMap<LogId, LogPurger> => new Map(machines.map((machine) => [machine.log, new LogPurger(machine, metricsOf(machine.storage))]))
