// SPDX-License-Identifier: Apache-2.0
// Runs a source of retention holds without a cache, and returns what it has reported.
import type { CachingHoldSink, DurableReader, RetentionHoldSource } from '#contract/client/retention-holds'

interface FilterHold {
  readonly filter: string
  readonly reached: ReadonlyMap<number, number>
}

export interface RecordedHolds {
  readonly owed: (FilterHold & { readonly reader: DurableReader })[]
  readonly owedRecords: { readonly log: number; readonly position: number }[]
  readonly owedPartitions: [topic: string, index: number, offset: number][]
  /** The holds of readers that are not durable. */
  readonly needed: FilterHold[]
  readonly neededRecords: RecordedHolds['owedRecords']
  /** The inputs of each cached part. */
  readonly inputs: (readonly unknown[])[]
}

export async function recordHolds(source: RetentionHoldSource): Promise<RecordedHolds> {
  const holds: RecordedHolds = { owed: [], owedRecords: [], owedPartitions: [], needed: [], neededRecords: [], inputs: [] }
  const sink: CachingHoldSink = {
    owe: (reader, filter, reached) => void holds.owed.push({ reader, filter, reached }),
    oweRecord: (log, position) => void holds.owedRecords.push({ log, position }),
    owePartition: (...partition) => void holds.owedPartitions.push(partition),
    behind: (filter, log, from) => void holds.needed.push({ filter, reached: new Map([[log, from]]) }),
    offline: (filter, reached) => void holds.needed.push({ filter, reached }),
    inFlight: (log, position) => void holds.neededRecords.push({ log, position }),
    cached: (inputs, read) => {
      holds.inputs.push(inputs)
      return read(sink)
    },
  }
  await source(sink)
  return holds
}
