// SPDX-License-Identifier: Apache-2.0
// Routes about messages: publishing one, and looking at those that are stored.
import { z } from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/rfc3339'
import { isValidFilter } from '#base/topic-filter'
import type { MessageClient, MessageProperties, ReadStart, StoredMessage } from '#contract/client/message-client'
import { type ApiRoute, COUNT_GIVEN, JSON_VALUE, route, TIME, TIME_GIVEN, withField } from '#contract/http/route'
import { PAYLOAD, PAYLOAD_FORM, type PayloadForm, payloadIn } from './payload-admin.ts'

/** Room for the largest payloads that people publish by hand, in base64. */
const PUBLISH_BYTES_MAX = 24 * 1024 * 1024
/** Of one answer: a page of large messages has fewer. */
const PAGE_MAX = 1000
const FILTER = z.string().refine(isValidFilter, 'expected a topic filter: "+" and "#" alone in their level, "#" in the last')
/** The length of a text in a packet has two bytes, and a character at most four. */
const SHORT = z.string().max(16_383)

const PROPERTIES = z
  .strictObject({
    contentType: SHORT.optional(),
    responseTopic: SHORT.optional(),
    correlationData: SHORT.optional().describe('In base64.'),
    userProperties: z
      .array(z.tuple([SHORT, SHORT]))
      .max(1000)
      .optional()
      .describe('Pairs of name and value, in order.'),
  })
  .meta({ id: 'MessageProperties' })

const MESSAGE = z
  .object({
    topic: z.string(),
    partition: z.number().int().optional().describe('In a Kafka topic, where each partition has offsets of its own.'),
    offset: z.number().int().describe('Rises within a topic, with gaps. `replay-from` takes it.'),
    storedAt: TIME,
    expiresAt: TIME.optional(),
    qos: z.number().int(),
    retain: z.boolean(),
    ...PAYLOAD,
    properties: PROPERTIES.optional(),
  })
  .meta({ id: 'Message' })

export const messageRoutes = (messages: MessageClient): readonly ApiRoute[] => [publishRoute(messages), readRoute(messages)]

function publishRoute(messages: MessageClient): ApiRoute {
  const body = z
    .strictObject({
      topic: z.string().min(1),
      payload: JSON_VALUE.default('').describe('Text is sent as it is, anything else as JSON.'),
      payloadEncoding: z.enum(['plain', 'base64']).default('plain'),
      qos: z.union([z.literal(0), z.literal(1), z.literal(2)]).default(0),
      retain: z.boolean().default(false).describe('With an empty payload, the retained message of the topic is removed.'),
      expiry: z.number().int().min(1).max(4_294_967_295).optional().describe('Seconds after which nobody gets it any more.'),
      properties: PROPERTIES.default({}),
    })
    .meta({ examples: [{ topic: 'plant/line1', payload: 'hello', qos: 1 }] })
  return route(
    {
      method: 'post',
      path: '/publish',
      tag: 'Messages',
      summary: 'Publish a message',
      role: 'operator',
      body,
      bodyBytesMax: PUBLISH_BYTES_MAX,
      failures: [ERROR_CODES.quotaExceeded],
    },
    async ({ body: { topic, payload, payloadEncoding, qos, retain, expiry, properties } }) => {
      const text = typeof payload === 'string' ? payload : JSON.stringify(payload)
      const message = {
        topic,
        payload: Buffer.from(text, payloadEncoding === 'base64' ? 'base64' : 'utf8'),
        qos,
        retain,
        expirySeconds: expiry,
        properties: { ...properties, correlationData: bytesOf(properties.correlationData) },
      }
      await withField('body.topic', () => messages.publish(message))
    },
  )
}

function readRoute(messages: MessageClient): ApiRoute {
  const query = z.object({
    topic: FILTER.describe('Topic or filter.'),
    limit: z.coerce.number().int().min(1).max(PAGE_MAX).default(100),
    from: z
      .union([z.enum(['newest', 'earliest']), COUNT_GIVEN, TIME_GIVEN.transform((timeMs) => ({ timeMs }))])
      .default('newest')
      .describe('"newest": the last ones; "earliest", an offset, or a time (RFC 3339).'),
    after: z
      .string()
      .max(16_384)
      .optional()
      .describe('`meta.next` of an earlier page: goes on behind it, also with what has been published since.'),
    payload: PAYLOAD_FORM,
  })
  return route(
    {
      method: 'get',
      path: '/messages',
      tag: 'Messages',
      summary: 'Look at stored messages',
      role: 'viewer',
      query,
      reply: z.object({ data: z.array(MESSAGE), meta: z.object({ next: z.string() }) }),
    },
    async ({ query: { topic, limit, from, after, payload } }) => {
      const start: ReadStart = after === undefined ? startOf(from) : { kind: 'after', cursor: after }
      const page = await withField('query.after', () => messages.read(topic, start, limit))
      return { data: page.messages.map((message) => shownOf(message, payload)), meta: { next: page.next } }
    },
  )
}

function startOf(from: 'newest' | 'earliest' | number | { readonly timeMs: number }): ReadStart {
  if (typeof from === 'string') return { kind: from }
  return typeof from === 'number' ? { kind: 'offset', offset: from } : { kind: 'time', timeMs: from.timeMs }
}

const bytesOf = (base64: string | undefined): Buffer | undefined => (base64 === undefined ? undefined : Buffer.from(base64, 'base64'))

function shownOf(message: StoredMessage, form: PayloadForm) {
  const { topic, partition, offset, storedMs, expiryMs, qos, retain, payload, properties } = message
  return {
    topic,
    ...(partition !== undefined && { partition }),
    offset,
    storedAt: formatRfc3339(storedMs),
    ...(expiryMs !== 0 && { expiresAt: formatRfc3339(expiryMs) }),
    qos,
    retain,
    ...payloadIn(form, payload),
    ...shownProperties(properties),
  }
}

function shownProperties({ contentType, responseTopic, correlationData, userProperties }: MessageProperties) {
  const properties = {
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData: correlationData.toString('base64') }),
    ...(userProperties !== undefined && { userProperties: userProperties.map(([name, value]): [string, string] => [name, value]) }),
  }
  return Object.keys(properties).length === 0 ? {} : { properties }
}
