// SPDX-License-Identifier: Apache-2.0
// The admin route that lists the subscriptions of connected and offline sessions.
import * as z from 'zod'
import { hasWildcard } from '#base/topic-filter'
import type { ClientSubscription, SubscriptionDirectory, SubscriptionPageCursor } from '#contract/client/directory/subscription-directory'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, tenantRoute } from '#contract/http/route'
import { parseShared } from '#messaging'

const SUBSCRIPTION = z
  .object({
    clientId: z.string(),
    node: z.number().int().optional().describe('Node whose broker serves the client. Absent for an offline session.'),
    filter: z.string().describe('As the client gave it.'),
    shareGroup: z.string().optional().describe('Name of the shared subscription.'),
    qos: z.number().int().describe('Highest QoS at which messages are sent for it.'),
    noLocal: z.boolean(),
    retainAsPublished: z.boolean(),
    identifier: z.number().int().optional(),
    exclusive: z.boolean(),
    replay: z.boolean().describe('It reads the stored history before new messages.'),
    isSuspended: z.boolean().optional().describe('The ACL denies it. It keeps its backlog until it is allowed again, or ends.'),
  })
  .meta({ id: 'Subscription' })

/** cursor := ('c' | 'a') client-id-length ':' client-id ['=' filter], where 'c' is connected and 'a' offline */
const CURSOR = z
  .string()
  .max(8192)
  .transform((text, check): SubscriptionPageCursor => {
    const [head = '', side, length] = /^([ca])(\d{1,5}):/.exec(text) ?? []
    const end = head.length + Number(length)
    const rest = text.slice(end)
    if (head === '' || end > text.length || !/^(=.*)?$/s.test(rest)) check.addIssue('expected `meta.next` of the page before')
    const clientId = text.slice(head.length, end)
    return { isAway: side === 'a', clientId, filter: rest === '' ? undefined : rest.slice(1) }
  })

const textOf = ({ isAway, clientId, filter }: SubscriptionPageCursor): string =>
  `${isAway ? 'a' : 'c'}${clientId.length}:${clientId}${filter === undefined ? '' : `=${filter}`}`

export const subscriptionRoute = (subscriptions: SubscriptionDirectory): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/subscriptions',
      tag: 'Subscriptions',
      summary: 'List subscriptions: first of connected clients, then of offline sessions',
      role: 'viewer',
      query: z.object({
        ...PAGE_QUERY,
        after: CURSOR.optional().describe(PAGE_QUERY.after.description ?? ''),
        clientId: z.string().optional().describe('Of this client.'),
        filter: z
          .string()
          .optional()
          .describe('With exactly this filter. "$share/GROUP/FILTER" gives the members of a shared subscription.'),
        topic: z
          .string()
          .min(1)
          .refine((topic) => !hasWildcard(topic), 'expected a topic without wildcards')
          .optional()
          .describe('Only subscriptions that match this topic.'),
      }),
      reply: pageOf(SUBSCRIPTION),
    },
    async ({ query: { after, limit, ...filter } }) => {
      const page = await subscriptions.page(after, limit, filter)
      return { data: page.subscriptions.map(shownOf), meta: { next: page.next && textOf(page.next), ...missingIn(page.missing) } }
    },
  )

const shownOf = ({ clientId, node, subscription }: ClientSubscription): z.input<typeof SUBSCRIPTION> => ({
  clientId,
  node,
  filter: subscription.filter,
  shareGroup: parseShared(subscription.filter)?.group,
  qos: subscription.qos,
  noLocal: subscription.noLocal,
  retainAsPublished: subscription.retainAsPublished,
  identifier: subscription.identifier || undefined,
  exclusive: subscription.exclusive === true,
  replay: subscription.replay === true,
  isSuspended: subscription.isSuspended,
})
