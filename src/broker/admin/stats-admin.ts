// SPDX-License-Identifier: Apache-2.0
// The admin route for cluster-wide broker counters. Callers derive rates from two readings.
import * as z from 'zod'
import { type ApiRoute, MISSING_NODES, missingIn, NODE_QUERY, tenantRoute } from '#contract/http/route'
import { TRAFFIC_FIELDS, type TrafficSplit, totalOf } from '#contract/http/traffic'
import { type LatencyCounts, percentilesOf, samplesIn } from '../metric/recent-latency.ts'
import type { Latencies } from '../system/system-values.ts'

export interface Counts {
  readonly clients: number
  /** Offline sessions. */
  readonly away: number
  readonly subscriptions: number
  readonly retained: number
  readonly messages: { readonly received: number; readonly sent: number; readonly dropped: number }
  readonly bytes: { readonly received: number; readonly sent: number }
  /** The other fields count MQTT only. */
  readonly protocols: TrafficSplit
}

export interface CountsOfNodes extends Counts {
  readonly latency: Latencies
  /** Nodes that did not respond. */
  readonly missing: readonly number[]
}

const DELAYS = z.object({
  samples: z.number().int().describe('The others are missing when there are none.'),
  p50Ms: z.number().optional().describe('The median.'),
  p95Ms: z.number().optional(),
  p99Ms: z.number().optional(),
})
const COUNT = z.number().int()
const STATS = z
  .object({
    clients: COUNT.describe('Connected MQTT clients.'),
    sessions: COUNT.describe('Includes offline sessions.'),
    subscriptions: COUNT.describe('Of connected clients.'),
    retained: COUNT.describe('Retained messages.'),
    messages: z
      .object({ received: COUNT, sent: COUNT, dropped: COUNT.describe('Messages that were not delivered to a subscriber.') })
      .describe('MQTT only, since the nodes started.'),
    bytes: z.object({ received: COUNT, sent: COUNT }).describe('MQTT only, since the nodes started.'),
    latency: z
      .object({
        acknowledged: DELAYS.describe('From the arrival of a message of QoS 1 or 2 until it is stored and can be acknowledged.'),
        delivered: DELAYS.describe('From the publication to the acknowledgement by a subscriber; at QoS 0 to the write to its socket.'),
      })
      .describe('MQTT only, of the last minute.'),
    ...TRAFFIC_FIELDS,
    meta: z.object(MISSING_NODES).optional(),
  })
  .meta({ id: 'Stats' })

const shownOf = (counts: LatencyCounts) => ({ samples: samplesIn(counts), ...percentilesOf(counts) })

export const statsRoutes = (figures: { counts(node: number | undefined): Promise<CountsOfNodes> }): readonly ApiRoute[] => [
  tenantRoute(
    {
      method: 'get',
      path: '/stats',
      tag: 'Node',
      summary: 'Count clients, sessions, messages and bytes across all nodes',
      role: 'viewer',
      query: z.object(NODE_QUERY),
      reply: STATS,
    },
    async ({ query: { node } }) => {
      const { missing, away, latency, protocols, ...counts } = await figures.counts(node)
      const { clients, ...rest } = counts
      return {
        clients,
        sessions: clients + away,
        ...rest,
        latency: { acknowledged: shownOf(latency.acknowledged), delivered: shownOf(latency.delivered) },
        total: totalOf(protocols),
        protocols,
        ...(missing.length > 0 && { meta: missingIn(missing) }),
      }
    },
  ),
]
