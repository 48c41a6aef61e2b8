// SPDX-License-Identifier: Apache-2.0
// Admin API routes for Kafka consumer groups.

import * as z from 'zod'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { lossOf, type PreviewContext } from '#contract/http/preview'
import {
  type ApiRoute,
  COUNT_PARAM,
  missingIn,
  PAGE_QUERY,
  pageOf,
  TIME,
  TYPED_TIME_FORMS,
  type TypedTime,
  tenantRoute,
  typedTime,
} from '#contract/http/route'
import type { GroupDescription, GroupDirectory, GroupOffset, GroupSummary, OffsetReset, ResetTarget } from '../group/group-directory.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'

const NAME = z.object({ name: z.string() })
const COUNT = z.number().int()

const LAG_ESTIMATED = z
  .literal(true)
  .optional()
  .describe('Present if a partition has no committed offset, a log is unavailable, or the lag on a view is too long to count.')

const SUMMARY = z
  .object({
    name: z.string(),
    state: z.enum(['Empty', 'PreparingRebalance', 'CompletingRebalance', 'Reconciling', 'Stable']),
    protocol: z.enum(['classic', 'consumer', 'share']).describe('The group.protocol of its members, or "share" for a share group.'),
    protocolType: z.string().describe('"consumer", "connect", …; empty for a group that only has offsets.'),
    coordinator: COUNT.describe('The node that its members talk to.'),
    memberCount: COUNT,
    topics: z.array(z.string()).describe('Topics with committed offsets or subscribed members.'),
    lag: COUNT.describe('Consumer lag, summed over all partitions.'),
    isLagEstimated: LAG_ESTIMATED,
  })
  .meta({ id: 'KafkaGroupSummary' })

const OFFSET = z
  .object({
    topic: z.string(),
    partition: COUNT,
    offset: COUNT.optional().describe('Missing while nothing is committed. For a share group, the first unacknowledged offset.'),
    committedAt: TIME.optional(),
    endOffset: COUNT,
    lag: COUNT.optional(),
    isLagEstimated: LAG_ESTIMATED,
    memberId: z.string().optional().describe('The member to which the partition is assigned.'),
  })
  .meta({ id: 'KafkaGroupOffset' })

const GROUP = SUMMARY.extend({
  generation: COUNT,
  assignor: z.string(),
  members: z.array(
    z.object({
      memberId: z.string(),
      instanceId: z.string().optional(),
      clientId: z.string(),
      address: z.string(),
      assignment: z.array(z.object({ topic: z.string(), partitions: z.array(COUNT) })),
    }),
  ),
}).meta({ id: 'KafkaGroup' })

const OFFSETS = z.object({ data: z.array(OFFSET) })
const ONE = { path: '/kafka/groups/{name}', allowsNul: true, tag: KAFKA_TAG, params: NAME, failures: [ERROR_CODES.notFound] }
const CHANGE = { role: 'operator', failures: [ERROR_CODES.notFound, ERROR_CODES.conflict] } as const

export const kafkaGroupRoutes = (groups: GroupDirectory, clock: Clock): readonly ApiRoute[] => [
  tenantRoute(
    {
      method: 'get',
      path: '/kafka/groups',
      allowsNul: true,
      tag: KAFKA_TAG,
      summary: 'List consumer groups, with their lag',
      role: 'viewer',
      query: z.object({ ...PAGE_QUERY, topic: z.string().max(249).optional().describe('Only groups with offsets in this topic.') }),
      reply: pageOf(SUMMARY),
    },
    async ({ query: { after, limit, topic } }) => {
      const { groups: found, next, total, missing } = await groups.page(after, limit, topic)
      return { data: found.map(summaryOf), meta: { next, total, ...missingIn(missing) } }
    },
  ),
  tenantRoute(
    { ...ONE, method: 'get', summary: 'Show a consumer group and its members', role: 'viewer', reply: GROUP },
    async ({ params }) => groupOf(await groups.describe(params.name)),
  ),
  tenantRoute(
    {
      ...ONE,
      ...CHANGE,
      method: 'delete',
      summary: 'Delete a consumer group without members, and its offsets',
      risk: 'data-loss',
      preview: async ({ params: { name } }) => {
        const { lag } = requireEmpty(await groups.describe(name))
        return lossOf('backlog-loss', `group '${name}' loses its offsets, so its consumers may skip its backlog`, { messages: lag })
      },
    },
    ({ params }) => groups.delete(params.name),
  ),
  tenantRoute(
    {
      ...ONE,
      method: 'get',
      path: '/kafka/groups/{name}/offsets',
      allowsNul: true,
      summary: 'List the offsets of a consumer group, with the lag in each partition',
      role: 'viewer',
      reply: OFFSETS,
    },
    async ({ params }) => ({ data: (await groups.describe(params.name)).offsets.map(offsetOf) }),
  ),
  resetRoute(groups, clock),
]

const RESET_TIME = z.string().transform((text, check) => {
  const time = typedTime(text)
  if (time === undefined) check.addIssue(`expected a time as ${TYPED_TIME_FORMS}`)
  return time ?? z.NEVER
})

function resetRoute(groups: GroupDirectory, clock: Clock): ApiRoute {
  const body = z
    .strictObject({
      to: z
        .union(
          [z.enum(['earliest', 'latest']), COUNT.min(0), COUNT_PARAM, RESET_TIME],
          `expected earliest, latest, an offset, or a time as ${TYPED_TIME_FORMS}`,
        )
        .describe(`"earliest", "latest", an offset, or a time as ${TYPED_TIME_FORMS}. Out-of-range offsets are clamped.`),
      topic: z
        .string()
        .max(249)
        .optional()
        .describe('Defaults to all topics with committed offsets. If given, a missing group is created.'),
      partitions: z.array(COUNT.min(0)).min(1).max(16_384).optional().describe('Partitions of `topic`; defaults to all.'),
    })
    .refine(({ topic, partitions }) => partitions === undefined || topic !== undefined, {
      path: ['topic'],
      message: 'needed with partitions',
    })
    .meta({ examples: [{ to: 'earliest', topic: 'orders' }] })
  return tenantRoute(
    {
      ...ONE,
      ...CHANGE,
      method: 'post',
      path: '/kafka/groups/{name}/reset',
      allowsNul: true,
      summary: 'Set the offsets of a consumer group without members',
      body,
      reply: OFFSETS,
      risk: 'data-loss',
      preview: ({ params, body: { to, topic, partitions }, estimate }) =>
        previewReset(groups, params.name, { to: targetOf(to, clock), topic, partitions }, estimate),
    },
    async ({ params, body: { to, topic, partitions } }) => {
      return { data: (await groups.resetOffsets(params.name, { to: targetOf(to, clock), topic, partitions })).map(offsetOf) }
    },
  )
}

const targetOf = (to: 'earliest' | 'latest' | number | TypedTime, clock: Clock): ResetTarget =>
  typeof to === 'number' ? { offset: to } : typeof to === 'string' ? to : { timeMs: to(clock.realtime()) }

function requireEmpty(group: GroupDescription): GroupDescription {
  if (group.memberCount > 0) throw new PlatformError(ERROR_CODES.conflict, `the group '${group.name}' has members; stop them first`)
  return group
}

async function previewReset(groups: GroupDirectory, name: string, reset: OffsetReset, estimate: PreviewContext['estimate']) {
  const { to, topic } = reset
  const group = await groups.describe(name).catch((error: unknown) => {
    if (topic === undefined || !isPlatformError(error, ERROR_CODES.notFound)) throw error
  })
  if (group === undefined) return []
  requireEmpty(group)
  if (to === 'earliest') return []
  const messages = await estimate(groups.countSkipped(name, reset))
  const skipped =
    to !== 'latest' && 'timeMs' in to
      ? `any unconsumed messages from before ${formatRfc3339(to.timeMs)}`
      : 'messages that it has not consumed'
  return lossOf('backlog-loss', `group '${name}' skips ${skipped}`, messages === undefined ? undefined : { messages })
}

function summaryOf({
  name,
  state,
  type,
  protocolType,
  coordinator,
  memberCount,
  topics,
  lag,
  isLagEstimated,
}: GroupSummary): z.input<typeof SUMMARY> {
  return { name, state, protocol: type, protocolType, coordinator, memberCount, topics: [...topics], lag, isLagEstimated }
}

const groupOf = (group: GroupDescription): z.input<typeof GROUP> => ({
  ...summaryOf(group),
  generation: group.generation,
  assignor: group.assignor,
  members: group.members.map(({ assignment, ...member }) => ({
    ...member,
    assignment: assignment.map(({ name, partitions }) => ({ topic: name, partitions: [...partitions] })),
  })),
})

function offsetOf({ topic, partition, offset, committedAtMs, end, lag, isLagEstimated, memberId }: GroupOffset): z.input<typeof OFFSET> {
  const committedAt = committedAtMs === undefined ? undefined : formatRfc3339(committedAtMs)
  return { topic, partition, offset, committedAt, endOffset: end, lag, isLagEstimated, memberId }
}
