// SPDX-License-Identifier: Apache-2.0
// Routes about retained messages.
import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { isValidFilter } from '#base/topic-filter'
import type { MessageClient } from '#contract/client/message-client'
import type { MetaClient, RetainedValue } from '#contract/client/meta-client'
import { type ApiRoute, PAGE_QUERY, pageOf, route, TIME } from '#contract/http/route'
import { PAYLOAD, PAYLOAD_FORM, type PayloadForm, payloadIn } from './payload-admin.ts'

const RETAINED = z
  .object({ topic: z.string(), storedAt: TIME, expiresAt: TIME.optional(), qos: z.number().int(), ...PAYLOAD })
  .meta({ id: 'RetainedMessage' })

type RetainedMeta = Pick<MetaClient, 'retained' | 'retainedCount'>

export function retainedRoutes(meta: RetainedMeta, messages: MessageClient, clock: Clock): readonly ApiRoute[] {
  const params = z.object({ topic: z.string() })
  const find = async (topic: string): Promise<RetainedValue> => {
    const [found] = await meta.retained(topic, undefined, 1, clock.realtime())
    // Wildcards find the message of another topic.
    if (found?.topic !== topic) throw new PlatformError(ERROR_CODES.notFound, `'${topic}' has no retained message`)
    return found
  }
  const common = { tag: 'Retained messages', failures: [ERROR_CODES.notFound] } as const
  return [
    route(
      {
        method: 'get',
        path: '/retained',
        tag: 'Retained messages',
        summary: 'List retained messages',
        role: 'viewer',
        query: z.object({
          ...PAGE_QUERY,
          topic: z.string().refine(isValidFilter, 'expected a topic filter').default('#').describe('Topic or filter.'),
          payload: PAYLOAD_FORM,
        }),
        reply: pageOf(RETAINED),
      },
      async ({ query: { topic, after, limit, payload } }) => {
        const values: RetainedValue[] = []
        // Pages of the metadata are as long as their messages are small.
        for (let last = after; values.length < limit; last = values.at(-1)?.topic) {
          const page = await meta.retained(topic, last, limit - values.length, clock.realtime())
          if (page.length === 0) break
          values.push(...page)
        }
        const next = values.length < limit ? undefined : values.at(-1)?.topic
        return { data: values.map((value) => shownOf(value, payload)), meta: { next, total: meta.retainedCount() } }
      },
    ),
    route(
      {
        ...common,
        method: 'get',
        path: '/retained/{topic}',
        summary: 'Show the retained message of a topic',
        role: 'viewer',
        params,
        query: z.object({ payload: PAYLOAD_FORM }),
        reply: RETAINED,
      },
      async ({ params: { topic }, query: { payload } }) => shownOf(await find(topic), payload),
    ),
    route(
      {
        ...common,
        method: 'delete',
        path: '/retained/{topic}',
        summary: 'Remove the retained message of a topic',
        role: 'operator',
        params,
      },
      async ({ params: { topic } }) => {
        await find(topic)
        await messages.publish({ topic, payload: Buffer.alloc(0), qos: 1, retain: true, properties: {} })
      },
    ),
  ]
}

const shownOf = ({ topic, storedAtMs, expiryMs, qos, payload }: RetainedValue, form: PayloadForm) => ({
  topic,
  storedAt: formatRfc3339(storedAtMs),
  ...(expiryMs !== 0 && { expiresAt: formatRfc3339(expiryMs) }),
  qos,
  ...payloadIn(form, payload),
})
