// SPDX-License-Identifier: Apache-2.0
// Routes about sessions, including offline ones.

import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { Effect } from '#contract/change/effect'
import type { LogBacklog, SessionDetail, SessionDirectory } from '#contract/client/directory/session-directory'
import { lossOf, type PreviewContext } from '#contract/http/preview'
import { type ApiRoute, FLAG_PARAM, PAGE_QUERY, pageOf, TIME, tenantRoute, withField } from '#contract/http/route'
import { EXPIRY_NEVER, type Session } from '#contract/record/session'
import { MESSAGE, showAll } from './messages-admin.ts'
import { PAYLOAD_FORM, SHOWN_BYTES_MAX } from './payload-admin.ts'
import { AFTER } from './search-admin.ts'

/** A page of backlogs ends early once counting has taken this long. */
const COUNTING_MS_MAX = 1000

const SESSION = z
  .object({
    clientId: z.string(),
    connected: z.boolean(),
    node: z.number().int().optional().describe('Node whose broker serves the client, while it is connected.'),
    disconnectedAt: TIME.optional(),
    expiry: z.number().int().nullable().describe('Seconds for which the session outlives a connection; null for no end.'),
    expiresAt: TIME.optional().describe('When an offline session expires.'),
    hasWill: z.boolean(),
    holder: z.number().int().optional().describe('For a memory session, the node that has its subscriptions and cursors.'),
  })
  .meta({ id: 'Session' })

export const WAITING = z.object({
  messages: z.number().int(),
  isMore: z.boolean().describe('Counting stopped at a limit or at an open Kafka transaction, so `messages` is a lower bound.'),
  estimate: z.number().int().optional().describe('With `isMore`: the total, extrapolated from the counted part.'),
  logs: z.array(z.object({ log: z.number().int(), messages: z.number().int() })),
})

const SUBSCRIPTION = z
  .object({ filter: z.string(), qos: z.number().int(), noLocal: z.boolean(), retainAsPublished: z.boolean() })
  .meta({ id: 'SessionSubscription' })

const DETAIL = SESSION.extend({
  subscriptions: z.array(SUBSCRIPTION),
  inFlight: z.number().int().describe('Messages sent and not acknowledged.'),
  waiting: WAITING.describe('QoS 1 and 2 messages that the client has not got yet.'),
}).meta({ id: 'SessionDetail' })

const WITH_BACKLOG = SESSION.extend({
  waiting: WAITING.optional().describe('Queued QoS 1 and 2 messages. Absent if the session is not persistent or a log cannot be read.'),
}).meta({ id: 'SessionBacklog' })

const LIST_QUERY = z.object({
  ...PAGE_QUERY,
  clientId: z.string().optional().describe('Part of the client id.'),
  connected: FLAG_PARAM.optional().describe('"true" lists connected sessions, and "false" offline ones.'),
})

export function sessionRoutes(sessions: SessionDirectory, clock: Clock): readonly ApiRoute[] {
  const common = { tag: 'Sessions', params: z.object({ clientId: z.string() }), failures: [ERROR_CODES.notFound] } as const
  return [
    tenantRoute(
      {
        method: 'get',
        path: '/sessions',
        tag: 'Sessions',
        summary: 'List sessions, including offline ones',
        role: 'viewer',
        query: LIST_QUERY,
        reply: pageOf(SESSION),
      },
      async ({ query: { after, limit, clientId, connected: isConnected } }) => {
        const page = await sessions.page(after, limit, { clientId, isConnected })
        return { data: page.sessions.map(shownOf), meta: { next: page.next } }
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'get',
        path: '/sessions/{clientId}',
        summary: 'Show a session and its backlog',
        role: 'viewer',
        reply: DETAIL,
      },
      async ({ params: { clientId } }) => {
        const detail = await sessions.find(clientId)
        if (detail === undefined) throw noSession(clientId)
        return detailOf(detail)
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/sessions/{clientId}',
        summary: 'Delete a session and its backlog',
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        role: 'operator',
        risk: 'data-loss',
        preview: ({ params, estimate }) => previewEnd(sessions, params.clientId, estimate),
      },
      async ({ params: { clientId } }) => {
        if (!(await sessions.end(clientId))) throw noSession(clientId)
      },
    ),
    backlogsRoute(sessions, clock),
    queuedRoute(sessions, new LoopShare(clock)),
  ]
}

async function previewEnd(sessions: SessionDirectory, clientId: string, estimate: PreviewContext['estimate']): Promise<readonly Effect[]> {
  const message = `client '${clientId}' loses the messages that its session has not received`
  const detail = await estimate(sessions.find(clientId).then((found) => found ?? null))
  if (detail === null) throw noSession(clientId)
  if (detail === undefined) return lossOf('backlog-loss', message)
  const { waiting, inFlight } = detailOf(detail)
  const queued = waiting.isMore ? waiting.estimate : waiting.messages
  return lossOf('backlog-loss', message, queued === undefined ? undefined : { messages: queued + inFlight })
}

const backlogsRoute = (sessions: SessionDirectory, clock: Clock): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/session-backlogs',
      tag: 'Sessions',
      summary: 'List sessions with the size of their backlog',
      role: 'viewer',
      query: LIST_QUERY,
      reply: pageOf(WITH_BACKLOG),
    },
    async ({ query: { after, limit, clientId, connected: isConnected } }) => {
      const page = await sessions.page(after, limit, { clientId, isConnected })
      const deadlineMs = clock.monotonic() + COUNTING_MS_MAX
      const data: z.input<typeof WITH_BACKLOG>[] = []
      for (const session of page.sessions) {
        const row: z.input<typeof WITH_BACKLOG> = shownOf(session)
        data.push(row)
        try {
          if (session.expirySeconds > 0) row.waiting = waitingOf(await sessions.backlogSummary(session.clientId))
        } catch (error) {
          if (!isPlatformError(error)) throw error
          // An unreachable log would cost every further session a timeout, so those are listed without a count.
          if (clock.monotonic() >= deadlineMs) data.push(...page.sessions.slice(data.length).map(shownOf))
        }
        if (clock.monotonic() >= deadlineMs) break
      }
      return { data, meta: { next: data.length < page.sessions.length ? data.at(-1)?.clientId : page.next } }
    },
  )

const queuedRoute = (sessions: SessionDirectory, share: LoopShare): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path: '/sessions/{clientId}/messages',
      returnsMessages: true,
      tag: 'Sessions',
      summary: 'List the messages queued for a session, without consuming them',
      role: 'viewer',
      params: z.object({ clientId: z.string() }),
      query: z.object({ ...PAGE_QUERY, after: AFTER.describe('`meta.next` of the previous page.'), payload: PAYLOAD_FORM }),
      reply: pageOf(MESSAGE),
      failures: [ERROR_CODES.notFound],
    },
    async ({ params: { clientId }, query: { after, limit, payload } }) => {
      const page = await withField('query.after', () => sessions.queued(clientId, after, limit, SHOWN_BYTES_MAX))
      if (page === undefined) throw noSession(clientId)
      return { data: await showAll(page.messages, payload, share), meta: { next: page.next } }
    },
  )

const noSession = (clientId: string): PlatformError => new PlatformError(ERROR_CODES.notFound, `'${clientId}' has no session`)

function shownOf({ clientId, owner, disconnectedAtMs, expirySeconds, will, holder }: Session) {
  const isAway = owner === undefined
  return {
    clientId,
    connected: !isAway,
    ...(!isAway && { node: owner.node }),
    ...(isAway && { disconnectedAt: formatRfc3339(disconnectedAtMs) }),
    expiry: expirySeconds === EXPIRY_NEVER ? null : expirySeconds,
    ...(isAway && expirySeconds !== EXPIRY_NEVER && { expiresAt: formatRfc3339(disconnectedAtMs + expirySeconds * 1000) }),
    hasWill: will !== undefined,
    ...(holder !== undefined && { holder: holder.node }),
  }
}

const detailOf = ({ session, subscriptions, cursors, backlog }: SessionDetail): z.input<typeof DETAIL> => ({
  ...shownOf(session),
  subscriptions: subscriptions.map(({ filter, qos, noLocal, retainAsPublished }) => ({ filter, qos, noLocal, retainAsPublished })),
  inFlight: cursors.reduce((sum, { inFlight }) => sum + inFlight.length, 0),
  waiting: waitingOf(backlog),
})

export const waitingOf = (backlog: readonly LogBacklog[]): z.input<typeof WAITING> => ({
  messages: backlog.reduce((sum, { messages }) => sum + messages, 0),
  isMore: backlog.some(({ isMore }) => isMore),
  ...(backlog.some(({ estimate }) => estimate !== undefined) && {
    estimate: backlog.reduce((sum, { messages, estimate = messages }) => sum + estimate, 0),
  }),
  logs: backlog.map(({ log, messages }) => ({ log, messages })),
})
