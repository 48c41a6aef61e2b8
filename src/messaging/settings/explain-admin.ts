// SPDX-License-Identifier: Apache-2.0
// The admin route that shows which settings and limits apply to a topic.
import * as z from 'zod'
import { hasWildcard } from '#base/topic-filter'
import { type ApiRoute, tenantRoute } from '#contract/http/route'
import { explainTopic, explainView, REMOVALS, type TopicFacts } from '#contract/topic/explanation'
import { decidingLifetime, type ScopedLifetime, type SizeScope, sizeScopesOf } from '#contract/topic/lifetime'
import type { View } from '../view/view-registry.ts'
import type { TopicSettings } from './topic-settings.ts'

const SETTING = z.object({ name: z.string(), value: z.string(), source: z.string().describe('The setting that the value comes from.') })

const LIMIT = SETTING.extend({
  removes: z
    .enum(REMOVALS)
    .describe(
      'Messages are gone for good. Consumed messages are those that no durable reader has yet to read. Local copies stay in the archive, and skipped deliveries in the log. `nothing`: new messages are refused.',
    ),
  amount: z.number().optional().describe('The value in milliseconds, bytes or messages. Absent if unlimited.'),
  heldBy: z.string().optional().describe('The limit applies only while this change is held.'),
})

const EXPLANATION = z
  .object({
    topic: z.string(),
    kind: z.enum(['topic', 'kafka']),
    filter: z
      .string()
      .optional()
      .describe('Set for a Kafka view or a RocketMQ topic that stores nothing itself: the topics that it shows.'),
    settings: z.array(SETTING).readonly(),
    limits: z.array(LIMIT).describe('The first that is reached acts. `age` is always listed.'),
    lifetime: z
      .object({
        limit: z.string().describe('The `name` of the size limit.'),
        ms: z.number().describe('How long messages live. For a Kafka topic, in its busiest partition.'),
        isEstimate: z
          .boolean()
          .describe(
            'True before the limit is reached: `ms` follows from the recent write rate. Afterwards it is the age of the oldest message.',
          ),
      })
      .optional()
      .describe('Set if a size limit deletes messages before they reach their age limit. Also absent if a log cannot tell.'),
  })
  .meta({ id: 'TopicExplanation' })

export interface ExplainDeps {
  readonly settings: TopicSettings
  readonly views: () => readonly View[]
  readonly factsOf: (topic: string) => TopicFacts
  /** Undefined if a log does not answer in time, or cannot tell. */
  readonly lifetimesOf: (topic: string, facts: TopicFacts, scopes: readonly SizeScope[]) => Promise<readonly ScopedLifetime[] | undefined>
}

export const explainRoute = ({ settings, views, factsOf, lifetimesOf }: ExplainDeps): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/topics/{topic}/explain',
      tag: 'Topics',
      summary: 'Show the settings and limits that apply to a topic, and where each comes from',
      role: 'viewer',
      params: z.object({ topic: z.string().refine((topic) => !hasWildcard(topic), 'expected a topic, without "+" and "#"') }),
      reply: EXPLANATION,
    },
    async ({ params: { topic } }) => {
      const facts = factsOf(topic)
      const filter = facts.partitions === undefined ? views().find(({ name }) => name === topic)?.filter : undefined
      const explanation =
        filter === undefined ? explainTopic(settings.resolver, topic, facts) : explainView(settings.resolver, filter, facts)
      const limits = [...explanation.limits]
      const lifetime = decidingLifetime(
        limits,
        (await lifetimesOf(filter ?? topic, filter ? { ...facts, isForcedDurable: true } : facts, sizeScopesOf(limits))) ?? [],
      )
      const kind = facts.partitions === undefined ? ('topic' as const) : ('kafka' as const)
      return { topic, kind, filter, ...explanation, limits, lifetime }
    },
  )
