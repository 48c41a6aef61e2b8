// SPDX-License-Identifier: Apache-2.0
// Counts, sums, averages, minima and maxima of messages by interval.

import { inTurns } from '#base/async/turns'
import { formatDuration } from '#base/config/text/duration'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { maxOf, minOf, type Operand, sumOf } from '#base/value/operand'
import type { Aggregate, InvalidQuery, SearchRange, Series, SeriesPoint, SeriesQuery } from '#contract/client/search-client'
import type { Scan } from './scan.ts'
import type { Cell } from './search-job.ts'

export const INTERVALS_MAX = 11_000
export const TOPICS_MAX = 200
/** An answer is written in one turn of the event loop. */
export const POINTS_MAX = 50_000
/** Characters of the topics of all points. */
const TOPIC_TEXT_MAX = 4 * 1024 * 1024
/** An automatic interval yields at most this many points per topic, so that `TOPICS_MAX` topics fit. */
const INTERVALS_CHOSEN_MAX = 240
const DAY_MS = 86_400_000
const ROUND_SECONDS: readonly number[] = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200]

export async function buildSeries(clock: Clock, scan: Scan, query: SeriesQuery): Promise<Series | InvalidQuery> {
  const { range } = scan
  const everyMs = query.everyMs ?? roundInterval(range, INTERVALS_CHOSEN_MAX)
  if (Math.ceil(range.toMs / everyMs) - Math.floor(range.fromMs / everyMs) > INTERVALS_MAX) {
    const enough = formatDuration(roundInterval(range, INTERVALS_MAX - 1))
    return { mistakeIn: 'every', message: `a series has at most ${INTERVALS_MAX} intervals: take ${enough} or more, or a shorter range` }
  }
  const table = new CellTable()
  let [scanned, skipped] = [0, 0]
  for (const walk of scan.walks) {
    while (!walk.isDone && scan.cutShort === undefined) {
      const slice = await scan.read(walk)
      if (slice === undefined || slice.batches.length === 0) continue
      const sums = await scan.sum(walk, slice, { everyMs, isByTopic: query.isByTopic })
      for (const cell of sums.cells) table.add(cell)
      scanned += sums.scanned
      skipped += sums.skipped
    }
  }
  const { next, cutShort } = scan
  if (cutShort !== undefined && !query.takesParts)
    throw tooLarge(
      `the series is not complete, since ${cutShort}: take a shorter range or fewer topics, or get it in parts with partial=true`,
    )
  return { points: await pointsOf(clock, table, query, range, everyMs), range, everyMs, scanned, skipped, next, cutShort }
}

/** The shortest round interval that divides the range into no more than `count`. */
function roundInterval({ fromMs, toMs }: SearchRange, count: number): number {
  const leastMs = (toMs - fromMs) / count
  return ROUND_SECONDS.map((seconds) => seconds * 1000).find((everyMs) => everyMs >= leastMs) ?? Math.ceil(leastMs / DAY_MS) * DAY_MS
}

class CellTable {
  /** By topic and time. */
  readonly cells = new Map<string, Map<number, Cell>>()
  readonly #size = new ResponseSize()

  add(cell: Cell): void {
    let ofTopic = this.cells.get(cell.topic)
    if (ofTopic === undefined) {
      if (this.cells.size === TOPICS_MAX) throw tooLarge(`a series by topic has at most ${TOPICS_MAX} topics: take a narrower filter`)
      ofTopic = new Map()
      this.cells.set(cell.topic, ofTopic)
    }
    const known = ofTopic.get(cell.timeMs)
    if (known === undefined) {
      this.#size.add(cell.topic, 1)
      ofTopic.set(cell.timeMs, cell)
      return
    }
    known.count += cell.count
    known.sum = sumOf(known.sum, cell.sum)
    known.min = minOf(known.min, cell.min)
    known.max = maxOf(known.max, cell.max)
  }
}

class ResponseSize {
  #points = 0
  #topicText = 0

  /** Throws tooLarge. */
  add(topic: string, points: number): void {
    this.#points += points
    this.#topicText += points * topic.length
    if (this.#points > POINTS_MAX || this.#topicText > TOPIC_TEXT_MAX)
      throw tooLarge(`a series has at most ${POINTS_MAX} rows, and fewer with long topics: take longer intervals or fewer topics`)
  }
}

async function pointsOf(
  clock: Clock,
  { cells }: CellTable,
  { aggregate, isByTopic }: SeriesQuery,
  { fromMs, toMs }: SearchRange,
  everyMs: number,
): Promise<SeriesPoint[]> {
  const times: number[] = []
  for (let timeMs = fromMs - (fromMs % everyMs); timeMs < toMs; timeMs += everyMs) times.push(timeMs)
  const topics = isByTopic ? [...cells.keys()].sort() : ['']
  // An empty interval has a count of 0, but no other aggregate.
  const hasZeros = aggregate === 'count'
  const size = new ResponseSize()
  if (hasZeros) for (const topic of topics) size.add(topic, times.length)
  const points: SeriesPoint[] = []
  await inTurns(clock, times, (timeMs) => {
    for (const name of topics) {
      const cell = cells.get(name)?.get(timeMs)
      const topic = isByTopic ? name : undefined
      if (cell !== undefined) points.push({ timeMs, topic, value: aggregateOf(cell, aggregate), count: cell.count })
      else if (hasZeros) points.push({ timeMs, topic, value: 0, count: 0 })
    }
  })
  return points
}

const aggregateOf = (cell: Cell, aggregate: Aggregate): Operand => (aggregate === 'avg' ? Number(cell.sum) / cell.count : cell[aggregate])

const tooLarge = (message: string): PlatformError => new PlatformError(ERROR_CODES.tooLarge, message)
