// SPDX-License-Identifier: Apache-2.0
// Reads one topic of a queue log. A page comes from the local replica or from one pack, never from both, so that only the readers of
// evicted records depend on the archive.
import type { Position } from '#contract/client/engine-client'
import type { Series } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { mergeRecords } from '../merge-records.ts'
import type { Page } from '../pack/pack-reads.ts'
import { type ArchivedReads, localFrom } from '../read/archived-reads.ts'

/** The part of a series whose records may have left the disk. */
interface EvictedRange {
  readonly series: Series
  readonly from: Position
  readonly to: Position
}

/** The topic's records in [from, next), including all that its queue needs. Rejects with notReady while their archive fails. */
export async function readQueued(
  reads: ArchivedReads,
  machine: StripeMachine,
  topic: string,
  from: Position,
  bytesMax: number,
): Promise<Page> {
  let evicted = firstEvicted(machine, topic, from)
  if (evicted?.from !== from) {
    const local = await machine.catchUp.read({ from, filters: [topic], bytesMax })
    // The cleaner may have evicted records during the read.
    evicted = firstEvicted(machine, topic, from)
    if (evicted === undefined || evicted.from >= local.next) return local
    if (evicted.from > from) return { batches: mergeRecords([local.batches], evicted.from, () => undefined).batches, next: evicted.from }
  }
  const request = { filters: new FilterSet([topic]), from, to: evicted.to, bytesMax, recordsMax: Number.POSITIVE_INFINITY }
  return await reads.readSeries(machine, evicted.series, request)
}

function firstEvicted(machine: StripeMachine, topic: string, position: Position): EvictedRange | undefined {
  for (const series of machine.archive.ofQueue(topic)) {
    const range = { series, from: Math.max(series.from, position), to: localFrom(machine, [series]) }
    if (range.from < range.to) return range
  }
  return undefined
}
