// SPDX-License-Identifier: Apache-2.0
// The admin routes that list and delete shared subscriptions.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { SharedGroup, SharedGroupDirectory } from '#contract/client/directory/shared-group-directory'
import { lossOf, type PreviewContext } from '#contract/http/preview'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, tenantRoute } from '#contract/http/route'
import { WAITING, waitingOf } from './sessions-admin.ts'

const FIND_PAGE = 10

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

export const deleteSharedGroupRoute = (groups: SharedGroupDirectory, deletion: { delete(name: string): Promise<boolean> }): ApiRoute =>
  tenantRoute(
    {
      method: 'delete',
      path: '/shared-groups/{name}',
      tag: 'Subscriptions',
      summary: 'Delete a shared subscription and its backlog',
      role: 'operator',
      params: z.object({ name: z.string().describe('`$share/GROUP/FILTER`. Its members are unsubscribed and disconnected.') }),
      failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      risk: 'data-loss',
      preview: ({ params, estimate }) => previewDeletion(groups, params.name, estimate),
    },
    async ({ params: { name } }) => {
      if (!(await deletion.delete(name))) throw noGroup(name)
    },
  )

const noGroup = (name: string): PlatformError => new PlatformError(ERROR_CODES.notFound, `there is no shared subscription '${name}'`)

/** Null if there is none, and undefined if its broker may not have responded. */
async function findGroup(groups: SharedGroupDirectory, name: string): Promise<SharedGroup | null | undefined> {
  // The listing starts just before the name, so that few backlogs are counted.
  for (let after: string | undefined = name.slice(0, -1); ; ) {
    const page = await groups.page(after, FIND_PAGE)
    const found = page.groups.find((group) => group.name === name)
    if (found !== undefined) return found
    after = page.next
    if (after === undefined || after > name) return page.missing?.length ? undefined : null
  }
}

async function previewDeletion(
  groups: SharedGroupDirectory,
  name: string,
  estimate: PreviewContext['estimate'],
): Promise<readonly Effect[]> {
  const message = `the members of '${name}' lose their subscription and the messages that they have not received`
  const found = await estimate(findGroup(groups, name))
  if (found === null) throw noGroup(name)
  if (found === undefined) return lossOf('backlog-loss', message)
  const waiting = waitingOf(found.backlog)
  const queued = waiting.isMore ? waiting.estimate : waiting.messages
  return lossOf('backlog-loss', message, queued === undefined ? undefined : { messages: queued + found.inFlight })
}

const shownOf = ({ name, group, filter, connected, away, inFlight, backlog }: SharedGroup): z.input<typeof GROUP> => ({
  name,
  group,
  filter,
  members: { connected, away },
  inFlight,
  waiting: waitingOf(backlog),
})
