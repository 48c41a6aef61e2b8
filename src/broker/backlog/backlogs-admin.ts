// SPDX-License-Identifier: Apache-2.0
// The admin routes for the largest backlogs, and for the history of one.
import * as z from 'zod'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, MISSING_NODES, missingIn, RequestProblem, TIME, tenantRoute } from '#contract/http/route'
import { LARGEST_MAX, RANGES, RESOLUTIONS } from './backlog-table.ts'
import { BACKLOG_KINDS, type Backlogs, RECORDED_KINDS } from './backlogs.ts'
import { UNKNOWN } from './peak-ring.ts'

const READ = { method: 'get', tag: 'Subscriptions', role: 'viewer' } as const
const NAME = {
  kind: z.enum(RECORDED_KINDS).describe('"kafka-group" includes share groups.'),
  name: z.string().describe('For a shared subscription, $share/GROUP/FILTER.'),
  vhost: z.string().optional().describe('The virtual host of a queue; "/" by default.'),
}
const MESSAGES = z.number().int().describe('Includes the messages that are delivered and not yet acknowledged.')
const RATE = z.number().optional().describe('Queues only, per second.')

const KIND = z.enum(BACKLOG_KINDS)
const BACKLOG = z
  .object({
    ...NAME,
    kind: KIND.describe('"kafka-group" includes share groups.'),
    messages: MESSAGES,
    isEstimate: z.boolean(),
    measuredAt: TIME,
  })
  .meta({ id: 'Backlog' })
const POINT = z
  .object({
    time: TIME.describe('Start of the step. Each value is the highest in the step.'),
    messages: MESSAGES,
    published: RATE,
    delivered: RATE,
  })
  .meta({ id: 'BacklogPoint' })

export const largestBacklogsRoute = (backlogs: Backlogs): ApiRoute =>
  tenantRoute(
    {
      ...READ,
      path: '/backlogs',
      summary: 'List the queues, groups, sessions, connectors and sites with the largest backlogs',
      query: z.object({
        limit: z.coerce.number().int().min(1).max(LARGEST_MAX).default(20),
        kind: KIND.optional().describe('Ranks only this kind.'),
      }),
      reply: z.object({
        data: z.array(BACKLOG),
        meta: z.object({
          incomplete: z.array(KIND).optional().describe('The kinds that are still being counted, or that cannot all be counted now.'),
          ...MISSING_NODES,
        }),
      }),
    },
    async ({ query: { limit, kind: only } }) => {
      const { entries, missing, incomplete } = await backlogs.largest(limit, only)
      const data = entries.map(({ kind, name, vhost, messages, isEstimate = false, measuredMs }) => ({
        kind,
        name,
        vhost,
        messages,
        isEstimate,
        measuredAt: formatRfc3339(measuredMs),
      }))
      return { data, meta: { ...(incomplete.length > 0 && { incomplete: [...incomplete] }), ...missingIn(missing) } }
    },
  )

export const backlogHistoryRoute = (backlogs: Backlogs, clock: Pick<Clock, 'realtime'>): ApiRoute =>
  tenantRoute(
    {
      ...READ,
      path: '/backlogs/history',
      summary: 'Show up to 24 hours of the backlog of a queue, consumer group or shared subscription',
      allowsNul: true,
      query: z.object({ ...NAME, range: z.enum(RANGES).default('1h').describe('How far back to go.') }),
      reply: z.object({
        data: z.array(POINT).describe('Oldest first. Steps without a measurement are omitted.'),
        meta: z.object({ stepMs: z.number().int(), now: TIME, ...MISSING_NODES }),
      }),
    },
    async ({ query: { kind, name, vhost, range } }) => {
      if (kind !== 'queue' && vhost !== undefined)
        throw new RequestProblem([{ field: 'query.vhost', message: 'only a queue has a virtual host' }])
      const { stepMs } = RESOLUTIONS[range]
      const { entries, missing } = await backlogs.history(kind, kind === 'queue' ? { name, vhost: vhost ?? '/' } : { name }, range)
      const data = entries.map(([index, [messages = 0, published, delivered]]) => ({
        time: formatRfc3339(index * stepMs),
        messages,
        published: rateOf(published),
        delivered: rateOf(delivered),
      }))
      return { data, meta: { stepMs, now: formatRfc3339(clock.realtime()), ...missingIn(missing) } }
    },
  )

const rateOf = (value = UNKNOWN): number | undefined => (value === UNKNOWN ? undefined : Number(value.toFixed(2)))
