// SPDX-License-Identifier: Apache-2.0
// The admin route that lists the subscribers with the highest delivery latency.
import * as z from 'zod'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, TIME, tenantRoute } from '#contract/http/route'
import type { SlowSubscription } from '../metric/slow-subscriptions.ts'

export interface SlowDelivery extends SlowSubscription {
  /** False: the client has the message and has not acknowledged it so far. */
  readonly isAcknowledged: boolean
}

export interface SlowestDeliveries {
  /** The slowest first. */
  readonly slowest: readonly (SlowDelivery & { readonly node: number })[]
  readonly total: number
  /** Nodes that did not respond. */
  readonly missing: readonly number[]
}

const SLOW = z
  .object({
    clientId: z.string(),
    node: z.number().int().describe('Node whose broker serves it.'),
    topic: z.string(),
    delayMs: z.number().int().describe('From the publication to the acknowledgement, or until now; at QoS 0 to the write to the socket.'),
    acknowledged: z.boolean().describe('False: the client has not acknowledged the message so far.'),
    measuredAt: TIME,
  })
  .meta({ id: 'SlowSubscription' })

export const slowSubscriptionRoute = (slow: { slowest(limit: number): Promise<SlowestDeliveries> }): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/slow-subscriptions',
      tag: 'Subscriptions',
      summary:
        'List the clients with the highest delivery latency. One message per client is sampled at a time (one in 64 at QoS 0); see `[mqtt.slow_subscriptions]`',
      role: 'viewer',
      query: z.object({ limit: PAGE_QUERY.limit }),
      reply: pageOf(SLOW),
    },
    async ({ query: { limit } }) => {
      const { slowest, total, missing } = await slow.slowest(limit)
      const data = slowest.map(({ clientId, node, topic, delayMs, timeMs, isAcknowledged }) => ({
        clientId,
        node,
        topic,
        delayMs: Math.round(delayMs),
        acknowledged: isAcknowledged,
        measuredAt: formatRfc3339(timeMs),
      }))
      return { data, meta: { total, ...missingIn(missing) } }
    },
  )
