// SPDX-License-Identifier: Apache-2.0
// Creates the disk space manager and registers the initial stripes.
import type { ClaimSource } from '#contract/client/claims'
import type { LogId, StorageType } from '#contract/client/engine-client'
import { Clearing } from '../../log/care/clearing.ts'
import type { SegmentStore } from '../../log/care/segment-retention.ts'
import { keysOfLog } from '../../log/store/key-layout.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import type { EnginePorts } from '../engine-options.ts'
import type { LogTable } from '../log-table.ts'
import { RoomKeeper, type RoomOptions, type RoomServices } from './room-keeper.ts'
import type { Upkeep } from './upkeep.ts'

export interface RoomKeeperParts extends Pick<RoomServices, 'shut' | 'open' | 'relieve'> {
  readonly table: LogTable
  readonly upkeep: Upkeep
  /** The files that the stripes of type segment share. */
  readonly segments: SegmentStore
  readonly claims: ClaimSource
  readonly metricsOf: (storage: StorageType) => StripeMetrics
}

export function createRoomKeeper({ kv, clock, logger }: EnginePorts, options: RoomOptions, parts: RoomKeeperParts): RoomKeeper {
  const { table, upkeep, segments, claims, metricsOf, relieve, shut, open } = parts
  const keeper = new RoomKeeper(options, {
    clock,
    logger,
    alone: (work) => upkeep.alone(work),
    ends: () => new Map(table.all.filter(({ isHeld }) => !isHeld).map(({ machine }) => [machine.log, machine.end])),
    claims,
    tableBytes: () => kv.tableBytes?.() ?? 0,
    compact: async (log) => kv.compact?.(keysOfLog(log)),
    relieve,
    shut,
    open,
  })
  const machines = table.all.map(({ machine }) => machine)
  const ofType = (type: StorageType): readonly StripeMachine[] => machines.filter(({ storage }) => storage === type)
  keeper.add({ clearings: clearingsOf(ofType('segment'), metricsOf), segments })
  keeper.add({ clearings: clearingsOf(ofType('rocksdb'), metricsOf) })
  return keeper
}

export const clearingsOf = (
  machines: readonly StripeMachine[],
  metricsOf: (storage: StorageType) => StripeMetrics,
): ReadonlyMap<LogId, Clearing> => new Map(machines.map((machine) => [machine.log, new Clearing(machine, metricsOf(machine.storage))]))
