// SPDX-License-Identifier: Apache-2.0
// Admin routes that start and cancel an online split, and show its progress.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { SPLIT_GROUPS_MAX, SPLIT_KINDS } from '#contract/client/cluster/group-split'
import { type ApiRoute, route, TIME } from '#contract/http/route'
import type { GroupSplits, SplitStatus } from './group-splits.ts'

const KIND = z.enum(SPLIT_KINDS).describe('Data groups, offset groups or stripes.')

const REQUEST = z.strictObject({
  kind: KIND,
  to: z.number().int().min(1).max(SPLIT_GROUPS_MAX).describe('The number of groups afterwards.'),
  force: z.boolean().default(false).describe('Accept that Kafka views and RocketMQ FIFO groups lose their order across the split.'),
})

const STATUS = z
  .object({
    kind: KIND,
    groups: z.number().int().optional().describe('The current number of groups. Absent if it cannot be read now.'),
    split: z
      .object({
        state: z.enum(['waiting', 'running', 'done']),
        from: z.number().int(),
        to: z.number().int(),
        force: z.boolean(),
        cancelled: z.boolean().optional().describe('The split ends, or has ended, after the group that was being divided.'),
        requestedAt: TIME,
        finishedAt: TIME.optional(),
      })
      .optional()
      .describe("The cluster's latest split, if it was of this kind."),
    step: z
      .object({ parent: z.number().int(), child: z.number().int(), phase: z.string(), movedRows: z.number().int().optional() })
      .optional()
      .describe('The Raft group that is being split, and the new one.'),
    problem: z.string().optional().describe('What the split waits for, the error of its last step, or why `groups` is absent.'),
  })
  .meta({ id: 'SplitStatus' })

export function splitRoutes(splits: GroupSplits): readonly ApiRoute[] {
  const common = { path: '/splits', tag: 'Splits', reply: z.object({ data: z.array(STATUS) }) } as const
  const list = async () => ({ data: (await splits.status()).map(toResponse) })
  return [
    route({ ...common, method: 'get', summary: 'Show the numbers of groups and stripes, and the latest split', role: 'viewer' }, list),
    route(
      {
        ...common,
        method: 'post',
        summary: 'Start raising the number of data groups, offset groups or stripes, which cannot be undone',
        role: 'admin',
        body: REQUEST,
        failures: [ERROR_CODES.conflict],
        risk: 'none',
      },
      async ({ body }) => {
        await splits.request(body)
        return await list()
      },
    ),
    route(
      {
        ...common,
        method: 'delete',
        summary: 'Cancel the active split. The groups that it has added stay',
        role: 'admin',
        failures: [ERROR_CODES.conflict],
        risk: 'none',
      },
      async () => {
        await splits.cancel()
        return await list()
      },
    ),
  ]
}

const toResponse = ({ split, ...status }: SplitStatus): z.input<typeof STATUS> => ({
  ...status,
  split: split && {
    state: split.state,
    from: split.from,
    to: split.to,
    force: split.force,
    cancelled: split.isCancelled,
    requestedAt: formatRfc3339(split.requestedMs),
    finishedAt: split.finishedMs === undefined ? undefined : formatRfc3339(split.finishedMs),
  },
})
