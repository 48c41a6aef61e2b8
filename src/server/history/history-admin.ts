// SPDX-License-Identifier: Apache-2.0
// The admin route for the traffic and resource history of one node, or of all nodes together.
import * as z from 'zod'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, MISSING_NODES, missingIn, NODE_QUERY, route, TIME } from '#contract/http/route'
import { mapSplit, TRAFFIC_FIELDS, type TrafficSplit, totalOf, trafficOf } from '#contract/http/traffic'
import { mergeBuckets } from './bucket-ring.ts'
import { type HistoryRange, type NodeHistory, RANGES, RESOLUTIONS, type Sample, SERIES } from './node-history.ts'

/** A step is reported once it is this old. Rates over a shorter time are mostly noise. */
const STEP_AGE_MS_MIN = 1000

const RATE = z.number().describe('MQTT only, per second.')
const POINT = z
  .object({
    time: TIME.describe('Start of the step. Each value is the mean over the step.'),
    clients: z.number().describe('Connected MQTT clients.'),
    messagesIn: RATE,
    messagesOut: RATE,
    messagesDropped: RATE,
    bytesIn: RATE,
    bytesOut: RATE,
    cpuPercent: z.number().describe('100 is one fully used core.'),
    memoryBytes: z.number().describe('Resident set size.'),
    diskUsedBytes: z.number().describe('Of the file system of the data directory. Nodes that share one each count it.'),
    ...TRAFFIC_FIELDS,
  })
  .meta({ id: 'HistoryPoint' })

export function historyRoute(nodes: ClusterQueries, history: NodeHistory, clock: Clock): ApiRoute {
  const histories = nodes.share('history', { buckets: async (range: HistoryRange) => history.buckets(range) })
  return route(
    {
      method: 'get',
      path: '/history',
      tag: 'Node',
      summary: 'Show up to 24 hours of traffic rates and resource usage, summed over all nodes',
      role: 'viewer',
      query: z.object({ range: z.enum(RANGES).default('1h').describe('How far back to go.'), ...NODE_QUERY }),
      reply: z.object({
        data: z.array(POINT).describe('Oldest first. Steps during which no node was running are omitted, as are idle protocols.'),
        meta: z.object({ stepMs: z.number().int(), ...MISSING_NODES }),
      }),
    },
    async ({ query: { range, node } }) => {
      const { stepMs, length } = RESOLUTIONS[range]
      const last = Math.floor((clock.realtime() - STEP_AGE_MS_MIN) / stepMs)
      const { answers, missing } = await histories.all('buckets', [range], { node })
      const buckets = answers.flatMap(({ value }) => value)
      const steps = mergeBuckets(buckets, last - length + 1, last)
      return {
        data: steps.map(({ index, means, protocols }) => ({
          time: formatRfc3339(index * stepMs),
          ...sampleOf(means),
          ...trafficFieldsOf(protocols),
        })),
        meta: { stepMs, ...missingIn(missing) },
      }
    },
  )
}

/** Three decimals still show one message in the longest step. */
const rounded = (value: number, decimals = 3): number => Number(value.toFixed(decimals))

const sampleOf = (means: readonly number[]): Sample =>
  Object.fromEntries(SERIES.map((name, at) => [name, rounded(means[at] ?? 0, name.endsWith('Bytes') ? 0 : 3)])) as Sample

function trafficFieldsOf(split: TrafficSplit) {
  const total = totalOf(split)
  return { total: trafficOf((figure) => rounded(total[figure])), protocols: mapSplit(split, (value) => rounded(value)) }
}
