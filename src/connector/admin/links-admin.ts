// SPDX-License-Identifier: Apache-2.0
// Routes for links and sites. A link is created and paused as a connector.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, plannedRoute, TIME, tenantRoute } from '#contract/http/route'
import { deadLetterRoutes } from './dead-letters-admin.ts'
import type { DirectionStatus, LinkService, LinkStatus } from './link-service.ts'

const SITE_NAME = z.string().min(1).max(1024)

const DIRECTION = z
  .object({
    filters: z.array(z.string()).describe("The routes' filters, on the sending side."),
    messages: z.number().int().describe('Messages so far. One that was sent again after a failure counts again, but is stored once.'),
    backlog: z.number().int().describe('Messages still to be sent. A large backlog includes other topics in the same logs.'),
    oldestAt: TIME.optional().describe('When the oldest of them was stored.'),
    deadLetters: z.number().int().describe('Messages that the receiver refused, which the sender keeps as dead letters.'),
    lost: z.number().int().describe('Messages that retention removed before they could be sent, or that were given up with their route.'),
  })
  .meta({ id: 'LinkDirection' })

const LINK = z
  .object({
    name: z.string().describe("The link's name, or the site's user name."),
    side: z.enum(['edge', 'hub']).describe('edge: this cluster links to a hub. hub: a site links to this cluster.'),
    state: z.enum(['connected', 'offline', 'blocked', 'paused']).describe('blocked: the configuration of one side must be fixed.'),
    node: z.number().int().optional().describe('Where it runs.'),
    peer: z.string().optional().describe("The hub's URL, or the address of a connected site."),
    lastContactAt: TIME.optional(),
    problem: z.string().optional(),
    outgoing: DIRECTION,
    incoming: DIRECTION.describe('As the other side last reported it, except for `messages`.'),
  })
  .meta({ id: 'Link' })

export const linkRoutes = (service: LinkService): readonly ApiRoute[] => [
  tenantRoute(
    {
      method: 'get',
      path: '/links',
      tag: 'Links',
      summary: 'List links and sites with their last contact, backlog and losses',
      role: 'viewer',
      query: z.object({ ...PAGE_QUERY, name: z.string().optional().describe('Part of the name.') }),
      reply: pageOf(LINK),
    },
    async ({ query }) => {
      const { links, total, next, missing } = await service.page(query)
      return { data: links.map(toResponse), meta: { total, next, ...missingIn(missing) } }
    },
  ),
  plannedRoute(
    {
      tenancy: 'per-tenant',
      method: 'delete',
      path: '/links/sites/{name}',
      tag: 'Links',
      summary: 'Forget a site and its backlog',
      role: 'admin',
      params: z.object({ name: SITE_NAME }),
      failures: [ERROR_CODES.notFound],
      risk: 'data-loss',
    },
    async ({ params: { name } }) => {
      const plan = await service.planRemoval(name)
      if (plan === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no site '${name}'`)
      return plan
    },
  ),
  ...deadLetterRoutes(service, { noun: 'site', tag: 'Links', path: '/links/sites/{name}', name: SITE_NAME }),
]

const timeOf = (ms = 0): string | undefined => (ms === 0 ? undefined : formatRfc3339(ms))

const directionOf = ({ filters, oldestMs, ...counts }: DirectionStatus): z.input<typeof DIRECTION> => ({
  filters: [...filters],
  ...counts,
  oldestAt: timeOf(oldestMs),
})

const toResponse = ({ contactMs, outgoing, incoming, ...link }: LinkStatus): z.input<typeof LINK> => ({
  ...link,
  lastContactAt: timeOf(contactMs),
  outgoing: directionOf(outgoing),
  incoming: directionOf(incoming),
})
