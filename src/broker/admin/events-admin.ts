// SPDX-License-Identifier: Apache-2.0
// The admin route that streams client and session events.
import * as z from 'zod'
import { LiveFeed } from '#base/async/live-feed'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type ApiRoute, NODE_QUERY, TIME, tenantEventRoute } from '#contract/http/route'
import { type BrokerEvent, type BrokerEvents, EVENT_NAMES, type EventName } from '../system/events.ts'

/** Events buffered for a slow reader. */
const WAITING_MAX = 1_000
/** Each stream occupies an admin connection. */
const WATCHERS_MAX = 16

const EVENT = z
  .object({
    time: TIME,
    kind: z
      .enum([...EVENT_NAMES, 'lost', 'silent'])
      .describe(
        '"lost": `details.count` events came faster than they were read, and are left out. "silent": `node` does not answer, and what happens there is missing until it does.',
      ),
    clientId: z.string().optional(),
    node: z.number().int().optional().describe('Node where it happened.'),
    details: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])).describe('Fields that depend on the kind.'),
  })
  .meta({ id: 'Event' })

const KINDS = z
  .string()
  .transform((text) => text.split(','))
  .refine(
    (kinds): kinds is EventName[] => kinds.every((kind) => EVENT_NAMES.some((name) => name === kind)),
    `expected ${EVENT_NAMES.join(', ')}`,
  )

type Shown = z.input<typeof EVENT>

interface Watched {
  readonly clientId?: string | undefined
  readonly kind?: readonly EventName[] | undefined
}

type Events = Pick<BrokerEvents, 'watch' | 'unwatch' | 'watcherCount'>

export function eventsRoute(nodes: ClusterQueries, events: Events, clock: Clock): () => ApiRoute {
  const now = (): string => formatRfc3339(clock.realtime())
  const lost = (count: number): Shown => ({ time: now(), kind: 'lost', details: { count } })
  const follow = nodes.shareFeed('events', {
    open: async (watched: Watched) => feedOf(events, watched, lost),
    lost,
    silent: (node): Shown => ({ time: now(), kind: 'silent', node, details: {} }),
  })
  return () =>
    tenantEventRoute(
      {
        method: 'get',
        path: '/events',
        tag: 'Events',
        summary: 'Stream client and session events: connections, subscriptions, refusals, dropped messages',
        role: 'viewer',
        query: z.object({
          clientId: z.string().optional().describe('Only of this client.'),
          kind: KINDS.optional().describe('Only of these kinds, separated by commas.'),
          ...NODE_QUERY,
        }),
        reply: EVENT,
        failures: [ERROR_CODES.quotaExceeded],
      },
      async ({ query: { node, ...watched } }) => follow(watched, node),
    )
}

/** The events of this node. */
function feedOf(events: Events, { clientId, kind }: Watched, lost: (count: number) => Shown): LiveFeed<BrokerEvent, Shown> {
  if (events.watcherCount >= WATCHERS_MAX)
    throw new PlatformError(ERROR_CODES.quotaExceeded, `${WATCHERS_MAX} callers follow the events of this node already`)
  const watcher = (event: BrokerEvent): void => {
    if ((clientId === undefined || event.clientId === clientId) && kind?.includes(event.name) !== false) feed.push(event)
  }
  const feed = new LiveFeed<BrokerEvent, Shown>({
    sizeMax: WAITING_MAX,
    show: shownOf,
    showLost: lost,
    closed: () => events.unwatch(watcher),
  })
  events.watch(watcher)
  return feed
}

const shownOf = ({ name, node, timeMs, clientId, fields }: BrokerEvent): Shown => ({
  time: formatRfc3339(timeMs),
  kind: name,
  ...(clientId !== '' && { clientId }),
  node,
  details: Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Shown['details'],
})
