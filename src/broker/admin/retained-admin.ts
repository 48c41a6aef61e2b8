// SPDX-License-Identifier: Apache-2.0
// Routes about retained messages.

import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, expiryTime } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { isValidFilter } from '#base/topic-filter'
import { type MessageClient, type NewMessage, PAGE_BYTES_MAX } from '#contract/client/message-client'
import type { MetaClient, RetainedValue } from '#contract/client/meta-client'
import { EFFECTS, lossOf } from '#contract/http/preview'
import { type ApiRoute, PAGE_LIMIT_MAX, PAGE_QUERY, pageOf, TIME, tenantRoute } from '#contract/http/route'
import { BULK_QUERY, BULK_REPORT, BulkOperation } from './bulk-admin.ts'
import { PAYLOAD, PAYLOAD_FORM, type PayloadForm, payloadIn, SHOWN_BYTES_MAX } from './payload-admin.ts'

const RETAINED = z
  .object({ topic: z.string(), storedAt: TIME, expiresAt: TIME.optional(), qos: z.number().int(), ...PAYLOAD })
  .meta({ id: 'RetainedMessage' })

const FILTER = z.string().refine(isValidFilter, 'expected a topic filter')

const LIST_QUERY = z.object({
  ...PAGE_QUERY,
  topic: FILTER.default('#').describe('Topic or filter.'),
  payload: PAYLOAD_FORM,
})

type RetainedMeta = Pick<MetaClient, 'retained' | 'retainedCount'>

export function retainedRoutes(meta: RetainedMeta, messages: MessageClient, clock: Clock): readonly ApiRoute[] {
  const share = new LoopShare(clock)
  const params = z.object({ topic: z.string() })
  const find = async (topic: string): Promise<RetainedValue> => {
    const [found] = await meta.retained(topic, undefined, 1, expiryTime(clock))
    // A wildcard in `topic` could match another topic's message.
    if (found?.topic !== topic) throw new PlatformError(ERROR_CODES.notFound, `'${topic}' has no retained message`)
    return found
  }
  const common = { tag: 'Retained messages', failures: [ERROR_CODES.notFound] } as const
  return [
    tenantRoute(
      {
        method: 'get',
        path: '/retained',
        returnsMessages: true,
        tag: 'Retained messages',
        summary: 'List retained messages',
        role: 'viewer',
        query: LIST_QUERY,
        reply: pageOf(RETAINED),
      },
      ({ query }) => readPage(meta, clock, share, query),
    ),
    tenantRoute(
      {
        ...common,
        method: 'get',
        path: '/retained/{topic}',
        returnsMessages: true,
        summary: 'Show the retained message of a topic',
        role: 'viewer',
        params,
        query: z.object({ payload: PAYLOAD_FORM }),
        reply: RETAINED,
      },
      async ({ params: { topic }, query: { payload } }) => shownOf(await find(topic), payload),
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/retained/{topic}',
        summary: 'Remove the retained message of a topic',
        role: 'operator',
        params,
        risk: 'data-loss',
        preview: async ({ params: { topic } }) => lossOf('data-loss', `the retained message of '${(await find(topic)).topic}' is deleted`),
      },
      async ({ params: { topic } }) => {
        await find(topic)
        await messages.publish(removalOf(topic))
      },
    ),
    bulkDeleteRoute(meta, messages, clock, share),
  ]
}

const removalOf = (topic: string): NewMessage => ({ topic, payload: Buffer.alloc(0), qos: 1, retain: true, properties: {} })

const bulkDeleteRoute = (meta: RetainedMeta, messages: MessageClient, clock: Clock, share: LoopShare): ApiRoute =>
  tenantRoute(
    {
      method: 'delete',
      path: '/retained',
      tag: 'Retained messages',
      summary: 'Remove the retained messages that match a filter',
      role: 'operator',
      query: z.object({
        topic: FILTER.refine((filter) => !filter.startsWith('$'), 'topics that begin with $ are reserved').describe(
          'Topic filter; # removes all.',
        ),
        ...BULK_QUERY,
      }),
      reply: BULK_REPORT.extend({ effects: EFFECTS }),
      failures: [ERROR_CODES.quotaExceeded],
      risk: 'data-loss',
      preview: 'handler',
    },
    async (request) => {
      const operation = new BulkOperation(request)
      let after: string | undefined
      do {
        await share.enter()
        const values = await meta.retained(request.query.topic, after, PAGE_LIMIT_MAX, expiryTime(clock))
        const topics = values.map(({ topic }) => topic)
        await operation.apply(topics, String, (topic) => messages.publish(removalOf(topic)))
        after = topics.at(-1)
      } while (after !== undefined)
      const report = operation.report()
      const message = `the retained messages that match '${request.query.topic}' are deleted`
      return { ...report, effects: lossOf('data-loss', message, { messages: report.count }) }
    },
  )

async function readPage(meta: RetainedMeta, clock: Clock, share: LoopShare, { topic, after, limit, payload }: z.output<typeof LIST_QUERY>) {
  const data: z.input<typeof RETAINED>[] = []
  let bytes = 0
  let next = after
  do {
    // The meta service limits pages by size, so one read may return fewer messages than requested.
    const values = await meta.retained(topic, next, limit - data.length, expiryTime(clock))
    for (const value of values) {
      await share.enter()
      data.push(shownOf(value, payload))
      bytes += value.topic.length + Math.min(value.payload.length, SHOWN_BYTES_MAX)
    }
    next = values.at(-1)?.topic
  } while (next !== undefined && data.length < limit && bytes < PAGE_BYTES_MAX)
  return { data, meta: { next, total: meta.retainedCount() } }
}

const shownOf = ({ topic, storedAtMs, expiryMs, qos, payload }: RetainedValue, form: PayloadForm) => ({
  topic,
  storedAt: formatRfc3339(storedAtMs),
  ...(expiryMs !== 0 && { expiresAt: formatRfc3339(expiryMs) }),
  qos,
  ...payloadIn(form, payload),
})
