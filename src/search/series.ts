// SPDX-License-Identifier: Apache-2.0
// Counts, sums, averages, minima and maxima of messages by interval.

import { inTurns } from '#base/async/turns'
import { formatDuration } from '#base/config/text/duration'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { valueOrUndefined } from '#base/value/json'
import { maxOf, minOf, type Operand, sumOf } from '#base/value/operand'
import type { Value } from '#base/value/value'
import type { Aggregate, InvalidQuery, SearchRange, Series, SeriesPoint, SeriesQuery } from '#contract/client/search-client'
import type { Scan } from './scan.ts'
import type { Cell } from './search-job.ts'

export const INTERVALS_MAX = 11_000
export const TOPICS_MAX = 200
export const GROUPS_MAX = 10_000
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
  const everyMs = query.everyMs === 'all' ? undefined : (query.everyMs ?? roundInterval(range, INTERVALS_CHOSEN_MAX))
  if (everyMs !== undefined && Math.ceil(range.toMs / everyMs) - Math.floor(range.fromMs / everyMs) > INTERVALS_MAX) {
    const enough = formatDuration(roundInterval(range, INTERVALS_MAX - 1))
    return { mistakeIn: 'every', message: `a series has at most ${INTERVALS_MAX} intervals: take ${enough} or more, or a shorter range` }
  }
  const table = new CellTable(query)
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
  const points = await pointsOf(clock, table, query, everyMs === undefined ? [range.fromMs] : intervalStarts(range, everyMs))
  return { points, range, everyMs: everyMs ?? range.toMs - range.fromMs, scanned, skipped, next, cutShort }
}

/** The shortest round interval that divides the range into no more than `count`. */
function roundInterval({ fromMs, toMs }: SearchRange, count: number): number {
  const leastMs = (toMs - fromMs) / count
  return ROUND_SECONDS.map((seconds) => seconds * 1000).find((everyMs) => everyMs >= leastMs) ?? Math.ceil(leastMs / DAY_MS) * DAY_MS
}

class CellTable {
  /** By key and time. */
  readonly cells = new Map<string, Map<number, Cell>>()
  readonly #size = new ResponseSize()
  readonly #isByTopic: boolean

  /** A ranking of topics may read as many as there may be groups. */
  constructor({ isByTopic, top }: SeriesQuery) {
    this.#isByTopic = isByTopic && top === undefined
  }

  add(cell: Cell): void {
    let ofKey = this.cells.get(cell.key)
    if (ofKey === undefined) {
      if (this.#isByTopic && this.cells.size === TOPICS_MAX)
        throw tooLarge(`a series by topic has at most ${TOPICS_MAX} topics: take a narrower filter`)
      if (this.cells.size === GROUPS_MAX) throw tooLarge(`a series has at most ${GROUPS_MAX} groups: take a narrower filter or condition`)
      ofKey = new Map()
      this.cells.set(cell.key, ofKey)
    }
    const known = ofKey.get(cell.timeMs)
    if (known !== undefined) merge(known, cell)
    else {
      this.#size.add(cell.key, 1)
      ofKey.set(cell.timeMs, cell)
    }
  }

  /** The keys in order. With `top`, those with the highest aggregate over the whole range, the highest first. */
  keys({ aggregate, top }: SeriesQuery): readonly string[] {
    const keys = [...this.cells.keys()].sort()
    if (top === undefined) return keys
    const totals = keys.map((key) => {
      const [first, ...others] = this.cells.get(key)?.values() ?? []
      return { key, total: aggregateOf(others.reduce(merge, { ...(first as Cell) }), aggregate) }
    })
    totals.sort((a, b) => Number(b.total > a.total) - Number(b.total < a.total))
    return totals.slice(0, top).map(({ key }) => key)
  }
}

function merge(into: Cell, cell: Cell): Cell {
  into.count += cell.count
  into.sum = sumOf(into.sum, cell.sum)
  into.min = minOf(into.min, cell.min)
  into.max = maxOf(into.max, cell.max)
  return into
}

class ResponseSize {
  #points = 0
  #topicText = 0

  /** Throws tooLarge. */
  add(topic: string, points: number): void {
    this.#points += points
    this.#topicText += points * topic.length
    if (this.#points > POINTS_MAX || this.#topicText > TOPIC_TEXT_MAX)
      throw tooLarge(`a series has at most ${POINTS_MAX} rows, and fewer with long names: take longer intervals, or fewer topics or groups`)
  }
}

async function pointsOf(clock: Clock, table: CellTable, query: SeriesQuery, times: readonly number[]): Promise<SeriesPoint[]> {
  const { aggregate, isByTopic, by = [] } = query
  const groups = (isByTopic || by.length > 0 ? table.keys(query) : ['']).map((key) => {
    const cells = table.cells.get(key)
    const text = cells?.values().next().value?.group
    const label = { topic: isByTopic ? key : undefined, ...(text !== undefined && { group: valueOrUndefined(text) as readonly Value[] }) }
    return { key, cells, label }
  })
  // An empty interval has a count of 0, but no other aggregate.
  const hasZeros = aggregate === 'count'
  const size = new ResponseSize()
  if (hasZeros) for (const { key } of groups) size.add(key, times.length)
  const byTime = new Map(times.map((timeMs): [number, SeriesPoint[]] => [timeMs, []]))
  await inTurns(clock, groups, ({ cells, label }) => {
    for (const timeMs of hasZeros ? times : (cells?.keys() ?? [])) {
      const cell = cells?.get(timeMs)
      byTime.get(timeMs)?.push({ timeMs, ...label, value: cell === undefined ? 0 : aggregateOf(cell, aggregate), count: cell?.count ?? 0 })
    }
  })
  return [...byTime.values()].flat()
}

function intervalStarts({ fromMs, toMs }: SearchRange, everyMs: number): readonly number[] {
  const times: number[] = []
  for (let timeMs = fromMs - (fromMs % everyMs); timeMs < toMs; timeMs += everyMs) times.push(timeMs)
  return times
}

const aggregateOf = (cell: Cell, aggregate: Aggregate): Operand => (aggregate === 'avg' ? Number(cell.sum) / cell.count : cell[aggregate])

const tooLarge = (message: string): PlatformError => new PlatformError(ERROR_CODES.tooLarge, message)
