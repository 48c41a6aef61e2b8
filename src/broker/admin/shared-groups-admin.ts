// SPDX-License-Identifier: Apache-2.0
// The admin route that lists shared subscriptions.
import * as z from 'zod'
import type { SharedGroup, SharedGroupDirectory } from '#contract/client/directory/shared-group-directory'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, tenantRoute } from '#contract/http/route'
import { WAITING, waitingOf } from './sessions-admin.ts'

const GROUP = z
  .object({
    name: z.string().describe('What its members subscribe to. `/subscriptions?filter=` lists them.'),
    group: z.string(),
    filter: z.string(),
    members: z.object({
      connected: z.number().int(),
      away: z.number().int().describe('Members with an offline persistent session.'),
    }),
    inFlight: z.number().int().describe('QoS 1 and 2 messages that are dispatched and not yet acknowledged.'),
    waiting: WAITING.describe('QoS 1 and 2 messages that are not yet dispatched.'),
  })
  .meta({ id: 'SharedGroup' })

export const sharedGroupRoute = (groups: SharedGroupDirectory): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/shared-groups',
      tag: 'Subscriptions',
      summary: 'List shared subscriptions and their backlog',
      role: 'viewer',
      query: z.object(PAGE_QUERY),
      reply: pageOf(GROUP),
    },
    async ({ query: { after, limit } }) => {
      const { groups: found, next, total, missing } = await groups.page(after, limit)
      return { data: found.map(shownOf), meta: { next, total, ...missingIn(missing) } }
    },
  )

const shownOf = ({ name, group, filter, connected, away, inFlight, backlog }: SharedGroup): z.input<typeof GROUP> => ({
  name,
  group,
  filter,
  members: { connected, away },
  inFlight,
  waiting: waitingOf(backlog),
})
