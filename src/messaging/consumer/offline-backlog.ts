// SPDX-License-Identifier: Apache-2.0
// Applies age and count limits to the backlog of a resumed session, dropping the oldest messages first.
//
// The backlog lives in the logs, so there is no queue to trim. With a count limit it is read twice: once to count and once to deliver.
// Counting takes 16 bytes of memory per message within the limit.
import { ageOf, type CorrectedClock, hasExpired } from '#base/clock-correction'
import { Heap } from '#base/collection/heap'
import type { LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import type { RecordCursor } from '#contract/record/record-batch'
import type { OfflineLimit } from '../directory/shard-router.ts'

export interface OfflineLimits extends OfflineLimit {
  /** False if no count limit can apply to the client. */
  readonly isCounted: boolean
  /** Reconnect time in Unix ms, against which ages are measured. */
  readonly nowMs: number
  readonly clock?: CorrectedClock
  /** Additional limits of a topic, if any. */
  ofTopic(topic: string): OfflineLimit | undefined
}

/** Reason of a drop, as the metric and the event name it. */
export type OfflineReason = 'offline_age' | 'offline_count'

/** The range [from, until) appended to a log while the session was offline. */
export interface BacklogRange {
  readonly log: LogId
  readonly from: Position
  readonly until: Position
}

export interface BacklogReader {
  read(request: ReadRequest): Promise<ReadResult>
}

export interface BacklogOwner {
  filters(): readonly string[]
  /** Whether the record would be delivered if there were no limits. */
  isDeliverable(topic: string, log: LogId, cursor: RecordCursor): boolean
  closed(): boolean
}

const READ_BYTES = 256 * 1024
/** After this many reads without progress, the rest of an unreadable log is not counted, so that the other logs can be delivered. */
const STALLED_READS_MAX = 3

/** Decides which backlog records are dropped. Call `reason` once per deliverable record, in log order. */
export class BacklogTrimmer {
  readonly #limits: OfflineLimits
  /** By log: records before this position exceed the count limit. */
  readonly #newestFrom: ReadonlyMap<LogId, Position>
  /** By topic: how many of the oldest records remain to be dropped. */
  readonly #excess: Map<string, number>

  constructor(limits: OfflineLimits, newestFrom: ReadonlyMap<LogId, Position>, excess: Map<string, number>) {
    this.#limits = limits
    this.#newestFrom = newestFrom
    this.#excess = excess
  }

  /** Undefined when the record is to be delivered. */
  reason(topic: string, log: LogId, position: Position, appendTimeMs: number): OfflineReason | undefined {
    if (isTooOld(this.#limits, topic, ageOf(this.#limits.clock, this.#limits.nowMs, appendTimeMs))) return 'offline_age'
    const excess = this.#excess.get(topic) ?? 0
    if (excess > 0) this.#excess.set(topic, excess - 1)
    if (excess > 0 || position < (this.#newestFrom.get(log) ?? 0)) return 'offline_count'
    return undefined
  }
}

/** Counts the deliverable records of a backlog, at any QoS. */
export async function measureBacklog(
  store: BacklogReader,
  owner: BacklogOwner,
  limits: OfflineLimits,
  ranges: readonly BacklogRange[],
): Promise<BacklogTrimmer> {
  const newest = new NewestRecords(limits.maxMessages)
  const counts = new Map<string, number>()
  let stalledReads = 0
  for (const range of limits.isCounted ? ranges : []) {
    let { from } = range
    while (from < range.until && !owner.closed()) {
      const { batches, next } = await store.read({ log: range.log, from, filters: owner.filters(), bytesMax: READ_BYTES })
      count(new PageReader(batches), { ...range, from }, owner, limits, newest, counts)
      if (next === from && ++stalledReads >= STALLED_READS_MAX) break
      from = next
    }
  }
  const excess = new Map<string, number>()
  for (const [topic, total] of counts) {
    const over = total - (limits.ofTopic(topic)?.maxMessages ?? total)
    if (over > 0) excess.set(topic, over)
  }
  return new BacklogTrimmer(limits, newest.startPositions(), excess)
}

function count(
  page: PageReader,
  { log, from, until }: BacklogRange,
  owner: BacklogOwner,
  limits: OfflineLimits,
  newest: NewestRecords,
  counts: Map<string, number>,
): void {
  while (page.next(from) && page.record.position < until) {
    const { batch, topic, record: cursor } = page
    const ageMs = ageOf(limits.clock, limits.nowMs, batch.appendTimeMs)
    if (hasExpired(limits.clock, limits.nowMs, cursor.expiryMs)) continue
    if (!owner.isDeliverable(topic, log, cursor) || isTooOld(limits, topic, ageMs)) continue
    newest.add(log, cursor.position, batch.appendTimeMs)
    if ((limits.ofTopic(topic)?.maxMessages ?? Number.POSITIVE_INFINITY) !== Number.POSITIVE_INFINITY) {
      counts.set(topic, (counts.get(topic) ?? 0) + 1)
    }
  }
}

const isTooOld = (limits: OfflineLimits, topic: string, ageMs: number): boolean =>
  ageMs > limits.maxAge || ageMs > (limits.ofTopic(topic)?.maxAge ?? Number.POSITIVE_INFINITY)

/** Ring buffer of the newest positions in one log. */
interface Ring {
  readonly positions: number[]
  readonly timesMs: number[]
  /** Index of the oldest entry. */
  head: number
  overflowed: boolean
}

/** Finds where the newest records begin, over all logs by append time. */
class NewestRecords {
  readonly #countMax: number
  readonly #rings = new Map<LogId, Ring>()

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  add(log: LogId, position: Position, timeMs: number): void {
    if (this.#countMax === Number.POSITIVE_INFINITY) return
    let ring = this.#rings.get(log)
    if (ring === undefined) {
      ring = { positions: [], timesMs: [], head: 0, overflowed: false }
      this.#rings.set(log, ring)
    }
    if (ring.positions.length < this.#countMax) {
      ring.positions.push(position)
      ring.timesMs.push(timeMs)
      return
    }
    ring.positions[ring.head] = position
    ring.timesMs[ring.head] = timeMs
    ring.head = (ring.head + 1) % this.#countMax
    ring.overflowed = true
  }

  /** The first position to keep in each log. Logs that are kept entirely are omitted. */
  startPositions(): ReadonlyMap<LogId, Position> {
    const rings = [...this.#rings].map(([log, ring]) => ({ log, ring, taken: 0 }))
    let over = rings.reduce((sum, { ring }) => sum + ring.positions.length, 0) - this.#countMax
    const at = ({ ring, taken }: (typeof rings)[number], of: readonly number[]): number =>
      of[(ring.head + taken) % ring.positions.length] ?? Number.POSITIVE_INFINITY
    const oldest = new Heap<(typeof rings)[number]>((a, b) => {
      const [timeA, timeB] = [at(a, a.ring.timesMs), at(b, b.ring.timesMs)]
      return timeA < timeB || (timeA === timeB && a.log < b.log)
    })
    for (const lane of rings) oldest.push(lane)
    for (; over > 0; over--) {
      const lane = oldest.pop()
      if (lane === undefined) break
      lane.taken++
      if (lane.taken < lane.ring.positions.length) oldest.push(lane)
    }
    const startPositions = new Map<LogId, Position>()
    for (const lane of rings) {
      if (lane.taken === lane.ring.positions.length) startPositions.set(lane.log, Number.POSITIVE_INFINITY)
      else if (lane.taken > 0 || lane.ring.overflowed) startPositions.set(lane.log, at(lane, lane.ring.positions))
    }
    return startPositions
  }
}
