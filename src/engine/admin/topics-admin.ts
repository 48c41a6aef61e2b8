// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, measure and delete stored topics.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { hasWildcard, isValidFilter } from '#base/topic-filter'
import type { Effect } from '#contract/change/effect'
import { groupOfLog } from '#contract/client/cluster/replica-directory'
import { LARGEST_TOPICS_MAX, type StoredTopic, type TopicDirectory } from '#contract/client/directory/topic-directory'
import { lossOf, type PreviewContext } from '#contract/http/preview'
import { GROUP_ID } from '#contract/http/replicas'
import { type ApiRoute, PAGE_QUERY, pageOf, TIME, tenantRoute, withField } from '#contract/http/route'

const TOPIC = z
  .object({
    topic: z.string(),
    storage: z.enum(['segment', 'rocksdb', 'memory']),
    model: z.enum(['shared', 'independent']),
    log: z.number().int(),
    group: GROUP_ID.optional(),
    partition: z.number().int().optional().describe('Partition index, if the topic is partitioned.'),
    lastOffset: z.number().int().describe('Upper bound on the offset of the last message.'),
  })
  .meta({ id: 'Topic' })

const MEASURED_TOPIC = TOPIC.extend({
  stored: z
    .object({
      messages: z.number().int(),
      bytes: z.number().int().describe('Including properties, before compression.'),
      isMore: z.boolean().describe('The counts are lower bounds: the topic is too large to scan, or partly corrupt.'),
    })
    .describe('Current size. Retention removes messages; delivery does not.'),
}).meta({ id: 'MeasuredTopic' })

const SIZE = {
  messages: z.number().int(),
  bytes: z
    .number()
    .int()
    .describe('One copy, including properties, before compression. Archived messages count only while they are on disk.'),
  isEstimate: z.boolean().describe('A topic is partly corrupt, or too large to scan and extrapolated.'),
}

const TOPIC_SIZES = z
  .object({
    data: z.array(z.object({ topic: z.string(), ...SIZE })).describe('The largest topics by bytes, each with all its partitions.'),
    meta: z
      .object({
        topics: z.number().int(),
        ...SIZE,
        isComplete: z.boolean().describe('False while the measurement continues. Repeat the request until it is true.'),
        measuredAt: TIME,
      })
      .describe('The totals of all topics that match.'),
  })
  .meta({ id: 'TopicSizes' })

const FILTER = z.string().refine(isValidFilter, 'expected a topic filter')
const ONE_TOPIC = z.string().refine((topic) => !hasWildcard(topic), 'expected one topic, not a filter')

const sizesRoute = (topics: TopicDirectory): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/topic-sizes',
      tag: 'Topics',
      summary: 'Show how much is stored under a topic filter, and its largest topics',
      role: 'viewer',
      query: z.object({
        filter: FILTER.optional().describe('By default all topics, including those that begin with $.'),
        limit: z.coerce.number().int().min(1).max(LARGEST_TOPICS_MAX).default(20),
      }),
      reply: TOPIC_SIZES,
      failures: [ERROR_CODES.notReady, ERROR_CODES.quotaExceeded],
    },
    async ({ query: { filter = '', limit } }) => {
      const { value, isComplete, atMs } = await topics.topicSizes(filter)
      const { largest, topicCount, ...total } = value
      return { data: largest.slice(0, limit), meta: { topics: topicCount, ...total, isComplete, measuredAt: formatRfc3339(atMs) } }
    },
  )

export function topicRoutes(topics: TopicDirectory): readonly ApiRoute[] {
  const common = { tag: 'Topics', params: z.object({ topic: ONE_TOPIC }), failures: [ERROR_CODES.notFound] } as const
  return [
    sizesRoute(topics),
    tenantRoute(
      {
        method: 'get',
        path: '/topics',
        tag: 'Topics',
        summary: 'List the topics of stored messages',
        role: 'viewer',
        query: z.object({
          ...PAGE_QUERY,
          filter: FILTER.default('#').describe('Topic or filter.'),
        }),
        reply: pageOf(TOPIC),
      },
      async ({ query: { after, limit, filter } }) => {
        const page = await withField('query.after', () => topics.topicPage(after, limit, filter))
        return { data: page.topics.map(toResponse), meta: { next: page.next } }
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'get',
        path: '/topics/{topic}',
        summary: 'Show the location and size of a topic',
        role: 'viewer',
        reply: z.object({ data: z.array(MEASURED_TOPIC).describe('One for each log: a topic that was moved is in several.') }),
      },
      async ({ params: { topic } }) => {
        const found = await topics.measureTopic(topic)
        if (found.length === 0) throw noMessages(topic)
        return { data: found.map(({ size, ...location }) => ({ ...toResponse(location), stored: { ...size } })) }
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/topics/{topic}',
        summary: 'Delete all stored messages of a topic, except those in partitions',
        role: 'operator',
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: ({ params, estimate }) => previewDeletion(topics, params.topic, estimate),
      },
      async ({ params: { topic } }) => {
        if (!(await topics.deleteTopic(topic))) throw noMessages(topic)
      },
    ),
  ]
}

async function previewDeletion(topics: TopicDirectory, topic: string, estimate: PreviewContext['estimate']): Promise<readonly Effect[]> {
  const message = `the stored messages of '${topic}' are deleted, whether or not they were delivered`
  const found = await estimate(topics.measureTopic(topic))
  if (found === undefined) return lossOf('data-loss', message)
  if (found.length === 0) throw noMessages(topic)
  const sizes = found.filter(({ log }) => log.partition === undefined && !log.holdsPartitions).map(({ size }) => size)
  if (sizes.length === 0) throw new PlatformError(ERROR_CODES.conflict, `'${topic}' has all its messages in partitions`)
  const sum = (unit: 'messages' | 'bytes'): number => sizes.reduce((total, size) => total + size[unit], 0)
  // A count that stopped early can be too low by any factor.
  return lossOf('data-loss', message, sizes.some(({ isMore }) => isMore) ? undefined : { messages: sum('messages'), bytes: sum('bytes') })
}

const noMessages = (topic: string): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `no messages of '${topic}' are stored; QoS 0 messages are delivered without being stored`)

const toResponse = ({ topic, log, lastOffset }: StoredTopic): z.input<typeof TOPIC> => ({
  topic,
  storage: log.storage,
  model: log.model,
  log: log.id,
  group: log.storage === 'memory' ? undefined : groupOfLog(log.id),
  partition: log.partition?.index,
  lastOffset,
})
