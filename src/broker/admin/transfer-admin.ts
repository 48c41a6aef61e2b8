// SPDX-License-Identifier: Apache-2.0
// Admin routes that export and import the messages of MQTT topics.
import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, expiryTime } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { MessageClient, NewMessage, StoredMessage } from '#contract/client/message-client'
import type { MetaClient } from '#contract/client/meta-client'
import { parseHeaderList } from '#contract/http/import-line'
import { decodeCursor, EXPORT_CURSOR, encodeCursor, exportPage, WHOLE_PAYLOAD, wholePayload } from '#contract/http/message-export'
import { IMPORT_ROUTE, importLines, OVERWRITE } from '#contract/http/message-import'
import { type ApiRoute, TIME_PARAM, tenantRoute } from '#contract/http/route'
import type { ShardStore } from '#messaging'
import { decodeMessage, MESSAGE, NEW_MESSAGE, shownProperties, USER_PROPERTY } from './messages-admin.ts'
import { importPublisher, RetainedTimes } from './retained-import.ts'
import { FILTER, problemIn, TIME_FORMS, timeIn } from './search-admin.ts'
import { type ExportRange, TopicExport } from './topic-export.ts'

export const EXPORT_QUERY = z.object({
  topic: FILTER,
  from: z.string().optional().describe(`Start of the time range: ${TIME_FORMS}.`),
  to: z.string().optional().describe('End of the time range, exclusive.'),
  after: EXPORT_CURSOR,
})

/** `nowMs` is the time of the export's first page, so that a range such as "now-1h" does not move. Throws RequestProblem. */
export function exportRangeOf({ topic, from, to }: z.output<typeof EXPORT_QUERY>, nowMs: number): ExportRange {
  const fromMs = from === undefined || from === 'earliest' ? 0 : timeIn('from', from, nowMs)
  const toMs = to === undefined ? Number.POSITIVE_INFINITY : timeIn('to', to, nowMs)
  if (fromMs > toMs) throw problemIn('from', 'expected a time before `to`')
  return { filter: topic, fromMs, toMs }
}

const WHOLE = z.number().int().min(0)
const CURSOR = z.object({ nowMs: z.number(), nextLog: WHOLE, open: z.array(z.tuple([WHOLE, WHOLE, WHOLE])) })
const EXPORTED = MESSAGE.pick({ topic: true, storedAt: true, expiresAt: true, qos: true, retain: true, properties: true })
  .extend(WHOLE_PAYLOAD)
  .meta({ id: 'ExportedMessage' })
const IMPORTED = NEW_MESSAGE.extend({
  storedAt: TIME_PARAM.optional().describe('A retained message does not replace one that was stored later.'),
  kafka: z.undefined('a Kafka record can be imported only as `messages export` writes it').optional(),
})

export const transferRoutes = (messages: MessageClient, store: ShardStore, meta: MetaClient, clock: Clock): readonly ApiRoute[] => [
  exportRoute(store, clock),
  importRoute(messages, store, meta, clock),
]

function exportRoute(store: ShardStore, clock: Clock): ApiRoute {
  const share = new LoopShare(clock)
  const topics = new TopicExport(store, share)
  return tenantRoute(
    {
      method: 'get',
      path: '/messages/export',
      returnsMessages: true,
      tag: 'Messages',
      summary: 'Export whole stored messages, except those of Kafka topics',
      role: 'viewer',
      query: EXPORT_QUERY,
      reply: exportPage(EXPORTED),
      failures: [ERROR_CODES.notReady],
    },
    async ({ query }) => {
      const cursor = decodeCursor(CURSOR, query.after)
      const nowMs = cursor?.nowMs ?? clock.realtime()
      const { messages, next } = await topics.page(exportRangeOf(query, nowMs), cursor)
      const data: z.input<typeof EXPORTED>[] = []
      for (const message of messages) {
        await share.enter()
        if (message.expiryMs === 0 || message.expiryMs > expiryTime(clock)) data.push(lineOf(message))
      }
      return { data, meta: { next: next && encodeCursor({ nowMs, ...next }) } }
    },
  )
}

const lineOf = ({ topic, storedMs, expiryMs, qos, retain, properties, payload }: StoredMessage): z.input<typeof EXPORTED> => ({
  topic,
  storedAt: formatRfc3339(storedMs),
  ...(expiryMs !== 0 && { expiresAt: formatRfc3339(expiryMs) }),
  qos,
  retain,
  ...shownProperties(properties),
  ...wholePayload(payload),
})

function importRoute(messages: MessageClient, store: ShardStore, meta: MetaClient, clock: Clock): ApiRoute {
  const share = new LoopShare(clock)
  return tenantRoute(
    {
      ...IMPORT_ROUTE,
      path: '/messages/import',
      tag: 'Messages',
      summary: 'Publish exported messages',
      query: z.object({ overwrite: OVERWRITE }),
    },
    async ({ query, body }) => {
      const times = new RetainedTimes(meta, store, clock)
      const superseded = new Set<NewMessage>()
      /** Undefined for one that has expired. */
      const decoded: (NewMessage | undefined)[] = []
      const report = await importLines(body, share, {
        line: IMPORTED,
        headersPath: ['properties', 'userProperties'],
        withHeaders: async (line, json, field) => ({
          ...line,
          properties: { ...line.properties, userProperties: await parseHeaderList(json, USER_PROPERTY, field, share) },
        }),
        decode: async ({ expiresAt, ...line }) => {
          const leftSeconds = expiresAt === undefined ? undefined : Math.ceil((expiresAt - clock.realtime()) / 1000)
          const expiry = line.expiry ?? leftSeconds
          let message = expiry !== undefined && expiry <= 0 ? undefined : await decodeMessage({ ...line, expiry }, clock, share)
          const problem = message && messages.validate(message)
          if (problem !== undefined) throw new PlatformError(ERROR_CODES.invalid, problem)
          if (message?.retain === true && line.storedAt !== undefined && query.overwrite !== true) {
            const retain = await times.claim(message.topic, line.storedAt)
            message = { ...message, retain, publisher: importPublisher(line.storedAt) }
            if (!retain) superseded.add(message)
          }
          decoded.push(message)
          return message
        },
        store: (all) => all.map(async (message) => message && (await messages.publish(message))),
      })
      const published = decoded.slice(0, report.count).filter((message) => message !== undefined)
      const unstored = published.filter((message) => !messages.isStored(message)).length
      return {
        ...report,
        expired: report.count - published.length,
        unstored,
        superseded: published.filter((one) => superseded.has(one)).length,
      }
    },
  )
}
