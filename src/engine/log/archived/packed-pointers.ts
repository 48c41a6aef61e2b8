// SPDX-License-Identifier: Apache-2.0
// Finds the pointers that packs have superseded. Their intake objects may be deleted at any time, so the pack serves these records,
// whether or not this replica has confirmed it (D-2011).
import type { Position } from '#contract/client/engine-client'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { filterBatch } from '../transaction/aborted-index.ts'
import type { ArchiveTable } from './archive-table.ts'
import type { Series } from './series.ts'

type Table = Pick<ArchiveTable, 'series'>

/** The series that have packed a topic's record. The packs may have expired since. */
export const seriesWith = ({ series }: Table, topic: string, position: Position): readonly Series[] =>
  series.filter(({ from, progress, selection }) => from <= position && position < progress.end && selection.includes(topic))

export interface PackedPointers {
  /** The series that serve them. */
  readonly series: readonly Series[]
  /** The batches without them. */
  readonly rest: readonly RecordBatch[]
  /** The positions of those whose packs have expired. */
  readonly expired: readonly Position[]
}

/** Undefined if no pack covers a pointer of these batches. */
export function packedPointersIn(table: Table, batches: readonly RecordBatch[]): PackedPointers | undefined {
  const mayBePacked = (batch: RecordBatch): boolean =>
    batch.hasPointers && table.series.some(({ progress }) => batch.basePosition < progress.end)
  if (!batches.some(mayBePacked)) return undefined
  const series = new Set<Series>()
  const packed = new Set<Position>()
  const expired: Position[] = []
  const record = new RecordCursor()
  for (const batch of batches.filter(mayBePacked)) {
    const selecting = batch.topics.map((topic) => table.series.filter(({ selection }) => selection.includes(topic)))
    for (record.reset(batch); record.next(); ) {
      if ((record.attributes & ATTRIBUTE.external) === 0) continue
      const { position, count } = record
      const covering = selecting[record.topic]?.filter(({ from, progress }) => from <= position && position < progress.end) ?? []
      if (covering.length === 0) continue
      packed.add(position)
      for (const one of covering) series.add(one)
      if (covering.every(({ progress }) => position < progress.start)) for (let at = 0; at < count; at++) expired.push(position + at)
    }
  }
  if (packed.size === 0) return undefined
  const rest = batches.flatMap((batch) => filterBatch(batch, ({ position }) => !packed.has(position)) ?? [])
  return { series: [...series], rest, expired }
}
