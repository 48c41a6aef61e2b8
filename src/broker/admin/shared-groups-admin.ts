// SPDX-License-Identifier: Apache-2.0
// The route that lists shared groups.
import { z } from 'zod'
import type { SharedGroup, SharedGroupDirectory } from '#contract/client/directory/shared-group-directory'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, route } from '#contract/http/route'
import { WAITING, waitingOf } from './sessions-admin.ts'

const GROUP = z
  .object({
    name: z.string().describe('What its members subscribe to. `/subscriptions?filter=` lists them.'),
    group: z.string(),
    filter: z.string(),
    members: z.object({
      connected: z.number().int(),
      away: z.number().int().describe('Members whose client is away and whose session goes on.'),
    }),
    inFlight: z.number().int().describe('QoS 1 and 2 messages that were given to a member and are not finished.'),
    waiting: WAITING.describe('QoS 1 and 2 messages that were given to no member yet.'),
  })
  .meta({ id: 'SharedGroup' })

export const sharedGroupRoute = (groups: SharedGroupDirectory): ApiRoute =>
  route(
    {
      method: 'get',
      path: '/shared-groups',
      tag: 'Subscriptions',
      summary: 'List shared groups, with how many messages wait for them',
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
