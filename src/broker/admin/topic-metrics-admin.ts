// SPDX-License-Identifier: Apache-2.0
// The admin route that samples publish rates by topic.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { isValidFilter } from '#base/topic-filter'
import { type ApiRoute, MISSING_NODES, missingIn, NODE_QUERY, PAGE_LIMIT_MAX, roundRate, tenantRoute } from '#contract/http/route'

/** A topic's traffic during a measurement. */
export interface TopicFlow {
  readonly topic: string
  messages: number
  /** Payload bytes. */
  bytes: number
  /** Per second. */
  messageRate: number
  byteRate: number
}

export interface BusiestTopics {
  /** The busiest first. */
  readonly topics: readonly TopicFlow[]
  readonly total: number
  /** The measurement reached its limit on distinct topics. */
  readonly isMore: boolean
  /** Nodes that did not respond. */
  readonly missing: readonly number[]
}

interface Traffic {
  measure(filter: string, durationMs: number, node: number | undefined): Promise<BusiestTopics>
}

const SECONDS_MAX = 60

const TRAFFIC = z.object({ received: z.number().int(), receivedRate: z.number().describe('Per second.') })
const TOPIC_METRICS = z
  .object({
    topic: z.string(),
    messages: TRAFFIC,
    bytes: TRAFFIC.describe('Of payloads.'),
  })
  .meta({ id: 'TopicMetrics' })

export const topicMetricsRoute = (traffic: Traffic): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/topic-metrics',
      tag: 'Topics',
      summary: 'Measure for some seconds how many messages are published to topics, and list the busiest',
      role: 'viewer',
      query: z.object({
        topic: z.string().refine(isValidFilter, 'expected a topic filter').default('#').describe('Topic or filter.'),
        seconds: z.coerce.number().int().min(1).max(SECONDS_MAX).default(1).describe('How long to count; the answer comes then.'),
        limit: z.coerce.number().int().min(1).max(PAGE_LIMIT_MAX).default(100).describe('How many of the busiest topics to list.'),
        ...NODE_QUERY,
      }),
      reply: z.object({
        data: z.array(TOPIC_METRICS).describe('The busiest first.'),
        meta: z.object({
          total: z.number().int().describe('Topics that got messages.'),
          isMore: z.boolean().describe('There were more topics than one measurement can track.'),
          ...MISSING_NODES,
        }),
      }),
      failures: [ERROR_CODES.quotaExceeded],
    },
    async ({ query: { topic: filter, seconds, limit, node } }) => {
      const { topics, total, isMore, missing } = await traffic.measure(filter, seconds * 1000, node)
      return { data: topics.slice(0, limit).map(shownOf), meta: { total, isMore, ...missingIn(missing) } }
    },
  )

const shownOf = ({ topic, messages, bytes, messageRate, byteRate }: TopicFlow): z.input<typeof TOPIC_METRICS> => ({
  topic,
  messages: { received: messages, receivedRate: roundRate(messageRate) },
  bytes: { received: bytes, receivedRate: roundRate(byteRate) },
})
