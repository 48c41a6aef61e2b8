// SPDX-License-Identifier: Apache-2.0
// The admin route for time series, and the parameters that it shares with message search.

import * as z from 'zod'
import { parseDuration } from '#base/config/text/duration'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { parseTime } from '#base/text/time-text'
import { isValidFilter } from '#base/topic-filter'
import { AGGREGATES, type Coverage, type InvalidQuery, type SearchClient, type SeriesPoint } from '#contract/client/search-client'
import { type ApiRoute, FLAG_PARAM, JSON_VALUE, RequestProblem, TIME, tenantRoute } from '#contract/http/route'
import { PAYLOAD_TYPES } from '#contract/record/payload'
import type { PartitionedTopic } from '#contract/topic/topic-policy'

const HOUR_MS = 3_600_000
const BY_MAX = 3
const TOP_MAX = 10_000

export const FILTER = z
  .string()
  .refine(isValidFilter, 'expected a topic filter: "+" and "#" alone in their level, "#" in the last')
  .describe('Topic or filter.')

/** An empty one counts as none: that is what a dashboard sends for a variable without a value. */
const EXPRESSION = z
  .string()
  .max(4096)
  .transform((text) => text.trim() || undefined)
  .optional()

export const WHERE = EXPRESSION.describe('Only messages for which this expression (CEL) is true: `payload.temp > 30`.')
export const DECODE = z
  .string()
  .max(600)
  .transform((text) => text.trim() || undefined)
  .optional()
  .describe(
    'Decode "cbor" or "sparkplug", or Avro or Protobuf with a schema: "reading", its version "reading:3", its Protobuf message "reading#Alarm", or "auto".',
  )
export const PAYLOAD_TYPE = z
  .enum(PAYLOAD_TYPES)
  .optional()
  .describe('How expressions read the payload. By default, as the first of these that fits.')
export const AFTER = z.string().max(16_384).optional()
export const TIME_FORMS = 'RFC 3339, a date, seconds or milliseconds since 1970, "now" or "now-1h"'
export const SEARCH_FAILURES = [ERROR_CODES.tooLarge, ERROR_CODES.quotaExceeded, ERROR_CODES.notReady]

/** Members of `meta` in the answer to a search. */
export const COVERAGE = z.object({
  next: z.string().optional().describe('Pass as `after` with the same query to continue. Absent when the scan is complete.'),
  partial: z.boolean().describe('The request ended early: what is not in this answer may still be there.'),
  reason: z.string().optional().describe('Why the answer is partial.'),
  scanned: z.number().int().describe('Messages scanned in the topics and time range.'),
  skipped: z.number().int().describe('Scanned messages on which an expression failed: invalid JSON, a missing field or a wrong type.'),
})

export const coverageOf = ({ next, cutShort, scanned, skipped }: Coverage): z.input<typeof COVERAGE> => ({
  ...(next !== undefined && { next }),
  partial: cutShort !== undefined,
  ...(cutShort !== undefined && { reason: cutShort }),
  scanned,
  skipped,
})

/** Throws RequestProblem for a rejected query. */
export function accepted<T extends Coverage>(outcome: T | InvalidQuery): T {
  if ('mistakeIn' in outcome) throw problemIn(outcome.mistakeIn, outcome.message)
  return outcome
}

/** The time in a parameter of the query. Throws RequestProblem. */
export function timeIn(parameter: 'from' | 'to', text: string, nowMs: number): number {
  const timeMs = parseTime(text, nowMs)
  if (timeMs === undefined) throw problemIn(parameter, `expected a time: ${TIME_FORMS}`)
  return timeMs
}

export const problemIn = (parameter: string, message: string): RequestProblem =>
  new RequestProblem([{ field: `query.${parameter}`, message }])

/** Throws RequestProblem if a read that has found nothing under this name could not have seen the topic's records. */
export type EmptyCheck = (topic: string) => void

export const memoryTopicCheck =
  (partitioned: () => readonly PartitionedTopic[]): EmptyCheck =>
  (topic) => {
    if (partitioned().some(({ name, isInMemory }) => name === topic && isInMemory))
      throw problemIn(
        'topic',
        `the Kafka topic '${topic}' is in memory, so it cannot be browsed or searched: export it, or use a Kafka consumer`,
      )
  }

const EVERY = z.string().transform((text, check) => {
  if (text === 'auto') return undefined
  if (text === 'all') return text
  const everyMs = /^\d{1,15}$/.test(text) ? Number(text) : parseDuration(text)
  if (everyMs === undefined || everyMs === 0) check.addIssue('expected a duration such as 500ms, 30s, 1m or 1d')
  return everyMs
})

const SERIES_QUERY = z.object({
  topic: FILTER,
  from: z.string().optional().describe(`${TIME_FORMS}. An hour before \`to\` by default.`),
  to: z.string().default('now').describe('End of the time range, exclusive.'),
  every: EVERY.optional().describe(
    'Length of the intervals: "30s", "1d", milliseconds, or "all" for one. By default one that gives up to about 240.',
  ),
  where: WHERE,
  value: EXPRESSION.describe('An expression (CEL) that gives a number: `payload.temp`.'),
  fn: z.enum(AGGREGATES).optional().describe('"avg" by default, and "count" without `value`.'),
  by: z
    .array(z.string().trim().max(4096))
    .max(BY_MAX, `expected at most ${BY_MAX} expressions`)
    .optional()
    .describe('A series for each `topic`, or for each value of an expression such as `payload.site`. May be repeated.'),
  top: z.coerce.number().int().min(1).max(TOP_MAX).optional().describe('Only the groups with the highest values over the whole range.'),
  decode: DECODE,
  payloadType: PAYLOAD_TYPE,
  partial: FLAG_PARAM.optional().describe(
    'A series that is too much for one request comes in parts, which the caller adds up. Else it is refused.',
  ),
  after: AFTER.describe('`meta.next` of the part before.'),
})

const ROW = z
  .object({
    time: TIME.describe('Where the interval begins.'),
    topic: z.string().optional().describe('With `by=topic` alone.'),
    group: z.array(JSON_VALUE).optional().describe('With any other `by`: its values. A missing one is null.'),
    value: z.number(),
    count: z.number().int().describe('Messages that the value is made of.'),
  })
  .meta({ id: 'SeriesRow' })

export function seriesRoute(searches: SearchClient, clock: Clock, checkEmpty: EmptyCheck): ApiRoute {
  const meta = COVERAGE.extend({ from: TIME, to: TIME, everyMs: z.number().int(), fn: z.enum(AGGREGATES) })
  return tenantRoute(
    {
      method: 'get',
      path: '/series',
      audit: 'event',
      tag: 'Messages',
      summary: 'Count or aggregate stored messages by interval',
      role: 'viewer',
      query: SERIES_QUERY,
      listParams: ['by'],
      reply: z.object({ data: z.array(ROW), meta }),
      failures: SEARCH_FAILURES,
    },
    async ({ query, isAbandoned }) => {
      const { topic, from, to, every, where, decode, payloadType, value, fn, after } = query
      const nowMs = clock.realtime()
      const toMs = timeIn('to', to, nowMs)
      const fromMs = from === undefined ? Math.max(0, toMs - HOUR_MS) : timeIn('from', from, nowMs)
      if (fromMs > toMs) throw problemIn('from', 'expected a time before `to`')
      const aggregate = fn ?? (value === undefined ? 'count' : 'avg')
      if (value === undefined && aggregate !== 'count') throw problemIn('fn', `${aggregate} needs a \`value\`, such as payload.temp`)
      const question = { filter: topic, range: { fromMs, toMs, fromOffset: 0, isNewestFirst: false }, where, decode, after, isAbandoned }
      const series = accepted(await searches.series({ ...question, ...groupingOf(query), payloadType, value, aggregate, everyMs: every }))
      if (series.scanned === 0 && after === undefined) checkEmpty(topic)
      const { points, range, everyMs } = series
      return {
        data: rowsOf(points),
        meta: { from: formatRfc3339(range.fromMs), to: formatRfc3339(range.toMs), everyMs, fn: aggregate, ...coverageOf(series) },
      }
    },
  )
}

function groupingOf({ by: given = [], top, partial = false, after }: z.output<typeof SERIES_QUERY>) {
  const by = given.filter((text) => text !== '')
  const takesParts = partial || after !== undefined
  if (top !== undefined && by.length === 0) throw problemIn('top', 'needs `by`')
  if (top !== undefined && takesParts) throw problemIn('top', 'a ranking cannot be added up from parts: leave `partial` out')
  const isByTopic = by.join() === 'topic'
  return { isByTopic, by: isByTopic ? [] : by, top, takesParts }
}

function rowsOf(points: readonly SeriesPoint[]): z.input<typeof ROW>[] {
  let time = ''
  return points.map(({ timeMs, topic, group, value, count }, at) => {
    if (timeMs !== points[at - 1]?.timeMs) time = formatRfc3339(timeMs)
    // Replies write a bigint as a JSON number.
    return { time, topic, group: group as z.input<typeof ROW>['group'], value: value as number, count }
  })
}
