// SPDX-License-Identifier: Apache-2.0
// Finds the pointers that must not be resolved, because their objects may be deleted: those that a pack covers, whether or not this
// replica has confirmed it, and all that the log has released (D-2011).
import type { Position } from '#contract/client/engine-client'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Tables } from '../state/table-set.ts'
import { filterBatch } from '../transaction/aborted-index.ts'
import type { Series } from './series.ts'

type PointerTables = Pick<Tables, 'archive' | 'intake'>

export interface PackedPointers {
  /** The series that serve them. */
  readonly series: readonly Series[]
  /** None is at or after this position. */
  readonly to: Position
  /** The batches without them. */
  readonly rest: readonly RecordBatch[]
  /** The positions of those that no pack has any more. */
  readonly expired: readonly Position[]
}

const covers = ({ from, progress }: Series, position: Position): boolean => from <= position && position < progress.end

export const isPackedPointer = ({ archive, intake }: PointerTables, topic: string, position: Position): boolean =>
  position < intake.releasedTo || archive.series.some((series) => covers(series, position) && series.selection.includes(topic))

/** Undefined if every pointer of these batches may be resolved. */
export function packedPointersIn({ archive, intake }: PointerTables, batches: readonly RecordBatch[]): PackedPointers | undefined {
  const { releasedTo } = intake
  const mayBePacked = ({ hasPointers, basePosition }: RecordBatch): boolean =>
    hasPointers && (basePosition < releasedTo || archive.series.some(({ progress }) => basePosition < progress.end))
  if (!batches.some(mayBePacked)) return undefined
  const series = new Set<Series>()
  const packed = new Set<Position>()
  const expired: Position[] = []
  const record = new RecordCursor()
  for (const batch of batches.filter(mayBePacked)) {
    const selecting = batch.topics.map((topic) => archive.series.filter(({ selection }) => selection.includes(topic)))
    for (record.reset(batch); record.next(); ) {
      if ((record.attributes & ATTRIBUTE.external) === 0) continue
      const { position, count } = record
      const covering = selecting[record.topic]?.filter((one) => covers(one, position)) ?? []
      if (covering.length === 0 && position >= releasedTo) continue
      packed.add(position)
      for (const one of covering) series.add(one)
      if (covering.every(({ progress }) => position < progress.start)) for (let at = 0; at < count; at++) expired.push(position + at)
    }
  }
  if (packed.size === 0) return undefined
  const rest = batches.flatMap((batch) => filterBatch(batch, ({ position }) => !packed.has(position)) ?? [])
  return { series: [...series], to: Math.max(releasedTo, ...[...series].map(({ progress }) => progress.end)), rest, expired }
}
