// SPDX-License-Identifier: Apache-2.0
// Finds the last record of a log whose topic matches a filter. The topic dictionary gives an upper bound, accurate to a batch or
// chunk; reading the records gives the exact position.

import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { Position, ReadResult } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { FilterSet } from '../read/filter-set.ts'
import type { StripeMachine } from '../stripe-machine.ts'
import type { Tail } from '../tail.ts'

/** Topics matched against the filter in one step. */
const TOPICS_STEP = 4096
/** The size of the first backward probe, and of a range that is read instead of bisected. */
const WINDOW = 256
const READ_BYTES = 256 * 1024

/** Positions [from, to). */
export interface Range {
  readonly from: Position
  readonly to: Position
}

/**
 * Scans the tail backwards to `from`, with bounded work. `end` is the position after the last match. Nothing matches from `clearFrom`
 * on.
 */
export function lastMatchInTail(tail: Tail, filter: string, from: Position): { readonly end?: Position; readonly clearFrom: Position } {
  let clearFrom = tail.end
  for (let at = tail.count - 1, scanned = 0; at >= 0 && clearFrom > from && scanned < TOPICS_STEP; at--) {
    const { batch, base } = tail.entry(at) as NonNullable<ReturnType<Tail['entry']>>
    const isWanted = batch.topics.map((topic) => matches(filter, topic))
    const end = isWanted.includes(true) ? endOfLast(batch, tail.end, isWanted) : undefined
    if (end !== undefined) return { end, clearFrom: end }
    scanned += isWanted.length
    clearFrom = base
  }
  return { clearFrom }
}

/** Position after the last matching record in the range; undefined when there is none. Rejects with notReady on a replica that lacks records. */
export async function lastMatch(machine: StripeMachine, clock: Clock, filter: string, range: Range): Promise<Position | undefined> {
  const from = Math.max(range.from, machine.first)
  if (from >= range.to) return undefined
  const last = range.to - from > WINDOW ? await machine.readTopics(({ search }) => search.lastPosition(filter, from, clock)) : undefined
  const to = last === undefined ? range.to : Math.min(range.to, last + 1)
  const filters = new FilterSet([filter])
  return await lastOfReads((at, bytesMax, recordsMax) => machine.catchUp.readMatching(filters, at, bytesMax, recordsMax), { from, to })
}

/** Reads the matching records from a position on, as they are stored. */
type MatchingRead = (from: Position, bytesMax: number, recordsMax: number) => Promise<ReadResult>

/** Position after the last record in the range that `read` gives; undefined when there is none. */
export async function lastOfReads(read: MatchingRead, range: Range): Promise<Position | undefined> {
  const { from } = range
  let { to } = range
  // Probe backwards in growing steps until something matches, then bisect for the last match.
  let found: Match | undefined
  for (let span = WINDOW; found === undefined; span *= 4) {
    if (to <= from) return undefined
    const begin = Math.max(from, to - span)
    found = await firstMatches(read, { from: begin, to })
    if (found === undefined) to = begin
  }
  while (found.next < to) {
    const middle: Position = to - found.next > WINDOW ? Math.floor((found.next + to) / 2) : found.next
    const later = await firstMatches(read, { from: middle, to })
    if (later === undefined) to = middle
    else found = later
  }
  return found.end
}

/** `end` is the position after a matching record, and none lies between there and `next`. */
interface Match {
  readonly end: Position
  readonly next: Position
}

/** The last matching record of the first read that finds any in the range. */
async function firstMatches(read: MatchingRead, { from, to }: Range): Promise<Match | undefined> {
  for (let at = from; at < to; ) {
    const { batches, next, atEnd } = await read(at, READ_BYTES, to - at)
    for (const batch of batches.toReversed()) {
      const end = endOfLast(batch, to)
      if (end !== undefined) return { end, next: atEnd ? to : next }
    }
    if (atEnd) break
    at = next
  }
  return undefined
}

/** The position after the batch's last record that starts before `to`. `isWanted` optionally filters by topic index. */
function endOfLast(batch: RecordBatch, to: Position, isWanted?: readonly boolean[]): Position | undefined {
  const cursor = new RecordCursor()
  let end: Position | undefined
  cursor.reset(batch)
  while (cursor.next() && cursor.position < to) if (isWanted?.[cursor.topic] ?? true) end = cursor.position + cursor.count
  return end
}
