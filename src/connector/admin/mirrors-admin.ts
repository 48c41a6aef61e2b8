// SPDX-License-Identifier: Apache-2.0
// The routes that only a Kafka mirror has: its lag by partition and by group, and its promotion.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import { GROUP_STATES, PARTITION_STATES, type Promotion } from '#contract/client/kafka-mirror'
import { type ApiRoute, tenantRoute } from '#contract/http/route'
import { CONNECTORS } from '#contract/resource/connectors'
import type { MirrorService } from './mirror-service.ts'

const OFFSETS = z.number().int().optional()

const PARTITION = z
  .object({
    topic: z.string(),
    partition: z.number().int().optional().describe('Absent for a topic that is promoted, stopped or not created.'),
    state: z
      .enum(PARTITION_STATES)
      .describe('diverged: the source has lost records that were copied. stopped: the filter no longer selects the topic.'),
    end: OFFSETS.describe('The end offset of the copy.'),
    sourceEnd: OFFSETS.describe("The source's end offset when it last answered."),
    lag: OFFSETS.describe('Offsets still to be copied.'),
    problem: z.string().optional(),
  })
  .meta({ id: 'MirrorPartition' })

const GROUP = z
  .object({
    name: z.string(),
    state: z.enum(GROUP_STATES).describe('moved: the group has members in this cluster, so its offsets are not copied.'),
    lag: OFFSETS.describe('How far the copied offsets are behind those in the source.'),
    consumerLag: OFFSETS.describe('Offsets that the group has yet to consume in the source.'),
    problem: z.string().optional(),
  })
  .meta({ id: 'MirrorGroup' })

const BY_NAME = {
  tag: 'Connectors',
  params: z.object(CONNECTORS.key),
  failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
} as const

export const mirrorRoutes = (service: MirrorService): readonly ApiRoute[] => [
  tenantRoute(
    {
      ...BY_NAME,
      method: 'get',
      path: '/connectors/{name}/partitions',
      summary: "List a Kafka mirror's partitions with their lag",
      role: 'viewer',
      reply: z.object({ data: z.array(PARTITION).readonly() }),
    },
    async ({ params: { name } }) => ({ data: (await service.status(name)).partitions }),
  ),
  tenantRoute(
    {
      ...BY_NAME,
      method: 'get',
      path: '/connectors/{name}/groups',
      summary: "List a Kafka mirror's groups with their lag",
      role: 'viewer',
      reply: z.object({ data: z.array(GROUP).readonly() }),
    },
    async ({ params: { name } }) => ({ data: (await service.status(name)).groups }),
  ),
  tenantRoute(
    {
      ...BY_NAME,
      method: 'post',
      path: '/connectors/{name}/promote',
      summary: "End the copying of a Kafka mirror's topics, and make them writable",
      role: 'admin',
      body: z.strictObject({
        topic: z.string().min(1).max(249).optional().describe('By default, all topics that the mirror selects.'),
        force: z.boolean().default(false).describe('Promote whatever the lag, the producers and the consumers in the source.'),
      }),
      risk: 'data-loss',
      preview: async ({ params: { name }, body, isDryRun }) =>
        isDryRun || body.force ? effectsOf(await service.promote(name, body, true), body.force) : [],
      reply: z.object({
        data: z
          .array(z.object({ name: z.string(), lag: OFFSETS.describe('The last known lag. Absent if the source has not answered.') }))
          .readonly(),
        warnings: z.array(z.string()).readonly(),
      }),
    },
    async ({ params: { name }, body }) => {
      const { topics, warnings } = await service.promote(name, body)
      return { data: topics, warnings }
    },
  ),
]

const effectsOf = ({ topics }: Promotion, isForced: boolean): readonly Effect[] =>
  topics.map(({ name, lag }) =>
    isForced
      ? {
          kind: 'data-loss',
          message: `the topic '${name}' never gets what is not copied yet, which may split a transaction; its last known lag is ${lag ?? 'unknown'}`,
        }
      : { kind: 'notice', message: `the topic '${name}' becomes writable, and is no longer copied` },
  )
