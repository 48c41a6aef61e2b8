// SPDX-License-Identifier: Apache-2.0
// Admin routes for delayed messages.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { DelayedEntry, DelayedKey } from '#contract/client/delayed-client'
import type { TimerClock } from '#contract/client/duty-client'
import { lossOf } from '#contract/http/preview'
import { type ApiRoute, PAGE_QUERY, pageOf, TIME, tenantRoute } from '#contract/http/route'

interface DelayedMessages {
  readonly count: number
  list(after: DelayedKey | undefined, count: number): Promise<readonly DelayedEntry[]>
  cancel(key: DelayedKey): Promise<boolean>
}

/** The due time in Unix milliseconds and a sequence number. The list is sorted by it. */
const ID = z
  .string()
  .regex(/^\d{1,15}-\d{1,15}$/, 'expected the id of a delayed message')
  .transform((text): DelayedKey => {
    const [dueMs, id] = text.split('-').map(Number) as [number, number]
    return { dueMs, id }
  })

const DELAYED = z
  .object({
    id: z.string(),
    topic: z.string(),
    dueAt: TIME,
    clientId: z.string().describe('Who published it.'),
    qos: z.number().int(),
    retain: z.boolean(),
    bytes: z.number().int(),
  })
  .meta({ id: 'DelayedMessage' })

export const delayedRoutes = (delayed: DelayedMessages, clock: TimerClock): readonly ApiRoute[] => [
  tenantRoute(
    {
      method: 'get',
      path: '/delayed',
      tag: 'Delayed messages',
      summary: 'List delayed messages',
      role: 'viewer',
      query: z.object({ ...PAGE_QUERY, after: ID.optional().describe(PAGE_QUERY.after.description ?? '') }),
      reply: pageOf(DELAYED),
    },
    async ({ query: { after, limit } }) => {
      const data = (await delayed.list(after, limit)).map((entry) => shownOf(entry, clock))
      return { data, meta: { next: data.length < limit ? undefined : data.at(-1)?.id, total: delayed.count } }
    },
  ),
  tenantRoute(
    {
      method: 'delete',
      path: '/delayed/{id}',
      tag: 'Delayed messages',
      summary: 'Cancel a delayed message',
      role: 'operator',
      params: z.object({ id: ID }),
      failures: [ERROR_CODES.notFound],
      risk: 'data-loss',
      preview: async ({ params: { id: key } }) => {
        const [entry] = await delayed.list(keyBefore(key), 1)
        if (entry?.id !== key.id || entry.dueMs !== key.dueMs) throw notWaiting()
        return lossOf('data-loss', `the delayed message to '${entry.topic}' is discarded`)
      },
    },
    async ({ params: { id } }) => {
      if (!(await delayed.cancel(id))) throw notWaiting()
    },
  ),
]

const notWaiting = (): PlatformError => new PlatformError(ERROR_CODES.notFound, 'no such message waits: it may have been published')

const keyBefore = ({ dueMs, id }: DelayedKey): DelayedKey => ({ dueMs, id: Math.max(0, id - 1) })

const shownOf = ({ dueMs, id, topic, clientId, qos, retain, sizeBytes }: DelayedEntry, clock: TimerClock): z.input<typeof DELAYED> => ({
  id: `${dueMs}-${id}`,
  topic,
  dueAt: formatRfc3339(clock.toWallTime(dueMs)),
  clientId,
  qos,
  retain,
  bytes: sizeBytes,
})
