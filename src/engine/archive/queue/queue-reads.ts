// SPDX-License-Identifier: Apache-2.0
// Reads one topic of a queue log. A page comes from the local replica or from one pack, never from both, so that only the readers of
// evicted records depend on the archive.
import type { Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import type { Series } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { mergeRecords } from '../merge-records.ts'
import type { Page } from '../pack/pack-reads.ts'
import { type ArchivedReads, localFrom } from '../read/archived-reads.ts'

const COUNTING_PAGE_BYTES = 1024 * 1024

/** The part of a series whose records may have left the disk. */
interface EvictedRange {
  readonly series: Series
  readonly from: Position
  readonly to: Position
}

export interface QueuedPage extends Page {
  /** The page stands for packs that are no longer listed, and is empty. */
  readonly isGap?: boolean
}

/** The topic's records in [from, next), including all that its queue needs. Rejects with notReady while their archive fails. */
export async function readQueued(
  reads: ArchivedReads,
  machine: StripeMachine,
  topic: string,
  from: Position,
  bytesMax: number,
): Promise<QueuedPage> {
  let evicted = firstEvicted(machine, topic, from)
  if (evicted?.from !== from) {
    const local = await machine.catchUp.read({ from, filters: [topic], bytesMax })
    // The cleaner may have evicted records during the read.
    evicted = firstEvicted(machine, topic, from)
    if (evicted === undefined || evicted.from >= local.next) return local
    if (evicted.from > from) return { batches: mergeRecords([local.batches], evicted.from, () => undefined).batches, next: evicted.from }
  }
  const pack = await reads.packAfter(machine, evicted.series, from)
  if (pack === undefined || startOf(pack) > from)
    return { batches: [], next: pack === undefined ? evicted.to : Math.min(evicted.to, startOf(pack)), isGap: true }
  const to = Math.min(evicted.to, pack.to)
  return await reads.readSeries(machine, evicted.series, {
    filters: new FilterSet([topic]),
    from,
    to,
    bytesMax,
    recordsMax: Number.POSITIVE_INFINITY,
  })
}

/** The number of records that `readQueued` finds in [from, to). Reads no pack that lies wholly in that range. */
export async function countQueued(
  reads: ArchivedReads,
  machine: StripeMachine,
  topic: string,
  from: Position,
  to: Position,
): Promise<number> {
  const cursor = new RecordCursor()
  let count = 0
  for (let at = from; at < to; ) {
    const evicted = firstEvicted(machine, topic, at)
    const pack = evicted?.from === at ? await reads.packAfter(machine, evicted.series, at) : undefined
    if (pack !== undefined && startOf(pack) <= at && at <= pack.from && pack.to <= to) {
      count += pack.records
      at = pack.to
      continue
    }
    const { batches, next } = await readQueued(reads, machine, topic, at, COUNTING_PAGE_BYTES)
    for (const batch of batches) for (cursor.reset(batch); cursor.next(); ) if (cursor.position < to) count++
    at = next
  }
  return count
}

const startOf = ({ coversFrom, from }: Pack): Position => coversFrom ?? from

function firstEvicted(machine: StripeMachine, topic: string, position: Position): EvictedRange | undefined {
  for (const series of machine.archive.ofQueue(topic)) {
    const range = { series, from: Math.max(series.from, position), to: localFrom(machine, [series]) }
    if (range.from < range.to) return range
  }
  return undefined
}
