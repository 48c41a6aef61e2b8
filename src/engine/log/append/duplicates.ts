// SPDX-License-Identifier: Apache-2.0
// The leader's search for records that the log has stored or proposed before: by sequence (MQTT QoS 2) or by origin mark.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { markOf, type OriginMark } from '#contract/record/origin-mark'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { MarkSets } from '../state/mark-set.ts'
import type { Tables } from '../state/table-set.ts'
import type { Append } from './append.ts'

export interface Duplicates {
  /** The byte offset of each duplicate in its batch. */
  readonly offsets: readonly number[]
  /** For each duplicate, a position that is committed no earlier than its original. */
  readonly originals: readonly Position[]
}

export interface LeaderState {
  readonly tables: Pick<Tables, 'sequences' | 'origins'>
  readonly committedEnd: Position
  /** The position of the next record to be proposed. */
  readonly assigned: Position
  /** The appends in flight that were proposed in the current term. */
  readonly inFlight: () => readonly Append[]
}

const cursor = new RecordCursor()

/**
 * Finds a batch's duplicates, and reserves its new sequences at their future positions. A record from a superseded connection has been
 * resent since, and counts as a duplicate of position 0, as does one whose original is in an ancestor.
 */
export function findDuplicates(batch: RecordBatch, state: LeaderState): Duplicates {
  const { sequences } = state.tables
  const originalOfMark = batch.hasMarks ? markSearch(state) : undefined
  const offsets: number[] = []
  const originals: Position[] = []
  let next = state.assigned
  for (cursor.reset(batch); cursor.next(); ) {
    const { publisher, sequence, epoch } = cursor
    const mark = markOf(batch.bytes, cursor)
    const known =
      sequence < 0
        ? mark && originalOfMark?.(publisher, mark)
        : (sequences.position(publisher, sequence) ?? (sequences.isStaleEpoch(publisher, epoch) ? 0 : undefined))
    if (known !== undefined) {
      offsets.push(cursor.start)
      originals.push(Math.max(0, known))
    } else {
      if (sequence >= 0) sequences.set(publisher, sequence, next)
      next++
    }
  }
  return { offsets, originals }
}

/** Returns a function to call with each mark of one batch, in order. */
function markSearch({ tables, committedEnd, assigned, inFlight }: LeaderState) {
  const proposed = inFlight().flatMap((append) => (append.batch.hasMarks ? [{ base: append.base, marks: marksOf(append) }] : []))
  const own = new MarkSets()
  proposed.push({ base: assigned, marks: own })
  return (publisher: number, mark: OriginMark): Position | undefined => {
    if (tables.origins.marks.has(publisher, mark)) return committedEnd - 1
    for (const { base, marks } of proposed) if (marks.has(publisher, mark)) return base
    own.of(publisher, mark.origin).add(mark)
    return undefined
  }
}

function marksOf(append: Append): MarkSets {
  if (append.marks !== undefined) return append.marks
  const marks = new MarkSets()
  const record = new RecordCursor()
  for (record.reset(append.batch); record.next(); ) {
    const mark = markOf(append.batch.bytes, record)
    if (mark !== undefined) marks.of(record.publisher, mark.origin).add(mark)
  }
  append.marks = marks
  return marks
}

/** Copies a batch without its duplicates; undefined if nothing remains. */
export function withoutDuplicates(batch: RecordBatch, { offsets }: Pick<Duplicates, 'offsets'>): RecordBatch | undefined {
  const builder = new RecordBatchBuilder()
  builder.followsForwarded = batch.followsForwarded
  let skipped = 0
  for (cursor.reset(batch); cursor.next(); ) {
    if (cursor.start === offsets[skipped]) skipped++
    else {
      const topic = builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch'))
      builder.copy(batch, cursor, topic, cursor.position - builder.recordCount)
    }
  }
  return builder.recordCount === 0 ? undefined : builder.build()
}
