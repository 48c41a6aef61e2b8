// SPDX-License-Identifier: Apache-2.0
// Per-log statistics for operators.

import type { LogDescription, LogId, Position, StorageModel, StorageType } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import { UNLIMITED } from '../log/maintenance/retention.ts'
import type { CorruptRange } from '../log/maintenance/scrubber.ts'
import type { BlockedReader } from '../log/read/blocked-readers.ts'
import type { ReadPlan } from '../log/read/catch-up-reader.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import { indexFileBytesOf } from './index-sizes.ts'
import type { Maintenance } from './maintenance.ts'

export interface LogReport {
  readonly log: LogId
  /** Absent for the default tenant. */
  readonly tenant?: TenantId
  readonly type: StorageType
  readonly model: StorageModel
  /** Undefined for a stripe. */
  readonly topic: string | undefined
  /** Partition index; undefined for other logs. */
  readonly partition: number | undefined
  readonly holdsQueues?: true
  readonly holdsPartitions?: true
  /** First position kept. */
  readonly start: Position
  readonly end: Position
  /** Uncompressed size of the records. */
  readonly bytes: number
  /** The disk space of the index, and the part of it that is in index files. */
  readonly indexBytes: number
  readonly indexFileBytes: number
  /** Entry cache statistics of a segment log. */
  readonly entries: { readonly hits: number; readonly misses: number }
  /** Size of recent batches in memory, whether stored or not. */
  readonly tailBytes: number
  /** Always 0 for an in-memory log, which has no topic dictionary. */
  readonly topics: number
  /** Unreleased QoS 2 sequences. */
  readonly sequences: number
  readonly retention: { readonly maxAgeMs: number; readonly maxBytes: number }
  /** How often reads chose each plan since the start. */
  readonly plans: Readonly<Record<ReadPlan, number>>
  /** Everything before it was verified in this pass of the scrubber. */
  readonly scrubbedTo: Position
  readonly damaged: readonly CorruptRange[]
  /** Readers whose last read was blocked by corruption. */
  readonly blocked: readonly BlockedReader[]
}

export function reportLog(
  { tenant, model, topic, partition, holdsQueues, holdsPartitions }: LogDescription,
  machine: StripeMachine,
  maintenance: Maintenance,
  retention: LogReport['retention'],
): LogReport {
  const { log, storage, first, end, tail, stored } = machine
  return {
    log,
    ...(tenant !== undefined && { tenant }),
    type: storage,
    model,
    topic,
    partition: partition?.index,
    ...(holdsQueues && { holdsQueues }),
    ...(holdsPartitions && { holdsPartitions }),
    start: first,
    end,
    bytes: stored?.writer.storedBytes ?? tail.sizeBytes,
    indexBytes: maintenance.indexSizes.of(machine),
    indexFileBytes: indexFileBytesOf(machine),
    entries: { hits: machine.entries?.hits ?? 0, misses: machine.entries?.misses ?? 0 },
    tailBytes: tail.sizeBytes,
    topics: stored?.writer.topicCount ?? 0,
    sequences: machine.tables.sequences.size,
    retention: holdsQueues || holdsPartitions ? UNLIMITED : retention,
    plans: { ...machine.catchUp.planCounts },
    scrubbedTo: maintenance.scrubber.position(log),
    damaged: maintenance.scrubber.corruptRangesOf(log),
    blocked: maintenance.blocked(log),
  }
}
