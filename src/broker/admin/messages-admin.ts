// SPDX-License-Identifier: Apache-2.0
// Admin routes for publishing messages, and for browsing and searching stored ones.

import * as z from 'zod'
import { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { outlineJson } from '#base/text/json-outline'
import { formatRfc3339 } from '#base/text/rfc3339'
import { isUtf8 } from '#base/text/utf8'
import { hasWildcard } from '#base/topic-filter'
import type { MessageClient, MessageExcerpt, MessageProperties, NewMessage, ReadStart, WithRecords } from '#contract/client/message-client'
import type { SearchClient, SearchRange } from '#contract/client/search-client'
import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { DEPTH_MAX, readJson } from '#contract/http/json-body'
import { decodePayload, isBase64, PAYLOAD_INPUT } from '#contract/http/payload-input'
import {
  type ApiRoute,
  COUNT_PARAM,
  type FieldProblem,
  fieldProblems,
  PROBLEMS_MAX,
  RequestProblem,
  TIME,
  TIME_PARAM,
  tenantRoute,
  withField,
} from '#contract/http/route'
import { BULK_QUERY, BULK_REPORT, BulkOperation } from './bulk-admin.ts'
import { PAYLOAD, PAYLOAD_FORM, type PayloadForm, payloadIn, SHOWN_BYTES_MAX } from './payload-admin.ts'
import { KAFKA_RECORD, shownRecord } from './record-admin.ts'
import {
  AFTER,
  accepted,
  COVERAGE,
  coverageOf,
  DECODE,
  type EmptyCheck,
  FILTER,
  PAYLOAD_TYPE,
  problemIn,
  SEARCH_FAILURES,
  TIME_FORMS,
  timeIn,
  WHERE,
} from './search-admin.ts'

/** Allows for base64 encoding of the largest payloads. */
const PUBLISH_BYTES_MAX = 24 * 1024 * 1024
const BULK_MESSAGES_MAX = 10_000
/** Messages per response. A page of large messages has fewer. */
const PAGE_MAX = 1000
const EXPIRY_SECONDS_MAX = 4_294_967_295
/** The length of a field in an MQTT packet has two bytes. */
const FIELD_BYTES_MAX = 65_535
const FIELD_TOO_LONG = `expected at most ${FIELD_BYTES_MAX} bytes`
const SHORT = z
  .string()
  .refine((text) => Buffer.byteLength(text) <= FIELD_BYTES_MAX, FIELD_TOO_LONG)
  .refine((text) => !/[\0\p{Surrogate}]/u.test(text), 'expected valid Unicode without U+0000')

export const USER_PROPERTY = z.tuple([SHORT, SHORT])

const PROPERTIES = z
  .strictObject({
    payloadFormatIndicator: z.boolean().optional().describe('The payload is UTF-8.'),
    contentType: SHORT.optional(),
    responseTopic: SHORT.refine((topic) => topic !== '' && !hasWildcard(topic), 'expected a topic without wildcards').optional(),
    correlationData: z
      .string()
      .refine((text) => Buffer.byteLength(text, 'base64') <= FIELD_BYTES_MAX, { error: FIELD_TOO_LONG, abort: true })
      .refine(isBase64, 'expected base64')
      .optional()
      .describe('In base64.'),
    userProperties: z.array(USER_PROPERTY).optional().describe('Pairs of name and value, in order.'),
  })
  .meta({ id: 'MessageProperties' })

export const MESSAGE = z
  .object({
    topic: z.string(),
    partition: z.number().int().optional().describe('In a Kafka topic, where each partition has offsets of its own.'),
    id: z.string().optional().describe("'LOG-OFFSET', for the message's delivery status."),
    offset: z.number().int().describe('Rises within a topic, with gaps. `replay-from` takes it.'),
    storedAt: TIME,
    expiresAt: TIME.optional(),
    qos: z.number().int(),
    retain: z.boolean(),
    ...PAYLOAD,
    properties: PROPERTIES.optional(),
    propertiesTruncated: z.boolean().optional().describe('Only the first 128 KiB of the properties are shown.'),
    kafka: KAFKA_RECORD.optional(),
  })
  .meta({ id: 'Message' })

export const messageRoutes = (
  messages: MessageClient,
  searches: SearchClient,
  clock: Clock,
  checkEmpty: EmptyCheck,
  withRecords: WithRecords = async (page) => page,
): readonly ApiRoute[] => [
  publishRoute(messages, clock),
  bulkPublishRoute(messages, clock),
  readRoute(messages, searches, clock, checkEmpty, withRecords),
]

const IGNORED = 'Ignored, so that a message can be published as it was read.'

export const NEW_MESSAGE = z
  .strictObject({
    topic: z.string().min(1),
    ...PAYLOAD_INPUT,
    payloadBytes: z
      .number()
      .int()
      .optional()
      .describe('Refuses a payload of another size, such as a truncated one. Not checked for "json".'),
    qos: z.union([z.literal(0), z.literal(1), z.literal(2)], 'expected the number 0, 1 or 2').default(0),
    retain: z.boolean().default(false).describe('With an empty payload, the retained message of the topic is removed.'),
    expiry: z.number().int().min(1).max(EXPIRY_SECONDS_MAX).optional().describe('Message Expiry Interval, in seconds.'),
    expiresAt: TIME_PARAM.optional().describe('Applies when `expiry` is left out.'),
    properties: PROPERTIES.default({}),
    storedAt: TIME_PARAM.optional().describe(IGNORED),
    partition: z.number().int().optional().describe(IGNORED),
    offset: z.number().int().optional().describe(IGNORED),
    id: z.string().optional().describe(IGNORED),
    kafka: z.looseObject({}).optional().describe(IGNORED),
  })
  .meta({ examples: [{ topic: 'plant/line1', payload: 'hello', qos: 1 }] })

function publishRoute(messages: MessageClient, clock: Clock): ApiRoute {
  const share = new LoopShare(clock)
  return tenantRoute(
    {
      method: 'post',
      path: '/publish',
      audit: 'event',
      tag: 'Messages',
      summary: 'Publish a message',
      role: 'operator',
      body: NEW_MESSAGE,
      verbatimMember: 'payload',
      bodyBytesMax: PUBLISH_BYTES_MAX,
      failures: [ERROR_CODES.quotaExceeded],
      risk: 'none',
    },
    async ({ body }) => {
      const message = await decodeMessage(body, clock, share)
      await withField('body.topic', () => messages.publish(message))
    },
  )
}

function bulkPublishRoute(messages: MessageClient, clock: Clock): ApiRoute {
  const share = new LoopShare(clock)
  return tenantRoute(
    {
      method: 'post',
      path: '/publish/bulk',
      audit: 'event',
      tag: 'Messages',
      summary: 'Publish an array of messages; none is published if one is invalid',
      role: 'operator',
      query: z.object(BULK_QUERY),
      body: z.unknown().meta({
        type: 'array',
        items: { type: 'object' },
        description: `Up to ${BULK_MESSAGES_MAX} messages, each as for POST /publish.`,
        examples: [[{ topic: 'plant/line1', payload: 'hello', qos: 1 }]],
      }),
      hasRawBody: true,
      bodyBytesMax: PUBLISH_BYTES_MAX,
      reply: BULK_REPORT,
      failures: [ERROR_CODES.quotaExceeded],
      risk: 'none',
    },
    async (request) => {
      const list = await parseMessages(request.body as Buffer, messages, clock, share)
      const operation = new BulkOperation(request)
      await operation.apply(
        list,
        ({ topic }) => topic,
        (message) => messages.publish(message),
      )
      return operation.report()
    },
  )
}

/** Parses each element like the body of a single publish, so that payloads stay exact and the event loop gets its turns. */
async function parseMessages(json: Buffer, messages: MessageClient, clock: Clock, share: LoopShare): Promise<readonly NewMessage[]> {
  const outline = await outlineJson(json, { depthMax: DEPTH_MAX, membersMax: BULK_MESSAGES_MAX }, share)
  if (outline.kind !== 'valid') throw bodyProblem(outline.reason)
  if (!outline.isArray || outline.memberCount === 0) throw bodyProblem('expected an array of at least one message')
  if (outline.memberCount > BULK_MESSAGES_MAX)
    throw new PlatformError(
      ERROR_CODES.tooLarge,
      `a request is limited to ${BULK_MESSAGES_MAX} messages, and this one has ${outline.memberCount}`,
    )
  const list: NewMessage[] = []
  const problems: FieldProblem[] = []
  for (const [index, { start, end }] of outline.members.entries()) {
    await share.enter()
    try {
      const parsed = NEW_MESSAGE.safeParse(await readJson(json.subarray(start, end), share, 'payload'), PLAIN_MESSAGES)
      if (!parsed.success) throw new RequestProblem(fieldProblems('body', parsed.error))
      const message = await decodeMessage(parsed.data, clock, share)
      const problem = messages.validate(message)
      if (problem !== undefined) throw bodyProblem(problem)
      list.push(message)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const { fields } = error instanceof RequestProblem ? error : bodyProblem(error.message)
      problems.push(...fields.map(({ field, message }) => ({ field: field.replace('body', `body.${index}`), message })))
      if (problems.length >= PROBLEMS_MAX) break
    }
  }
  if (problems.length > 0) throw new RequestProblem(problems)
  return list
}

const bodyProblem = (message: string): RequestProblem => new RequestProblem([{ field: 'body', message }])

export async function decodeMessage(body: z.output<typeof NEW_MESSAGE>, clock: Clock, share: LoopShare): Promise<NewMessage> {
  const { topic, payloadEncoding, payloadBytes, qos, retain, expiry, expiresAt, properties } = body
  const payload = await decodePayload(body, share)
  if (payloadBytes !== undefined && payloadBytes !== payload.length && payloadEncoding !== 'json')
    throw new RequestProblem([
      { field: 'body.payloadBytes', message: `the payload has ${payload.length} bytes: it was truncated or changed` },
    ])
  if (properties.payloadFormatIndicator === true && !isUtf8(payload))
    throw new RequestProblem([{ field: 'body.properties.payloadFormatIndicator', message: 'the payload is not UTF-8' }])
  return {
    topic,
    payload,
    qos,
    retain,
    expirySeconds: expiry ?? (expiresAt === undefined ? undefined : secondsUntil(expiresAt, clock)),
    properties: { ...properties, isText: properties.payloadFormatIndicator, correlationData: bytesOf(properties.correlationData) },
  }
}

function secondsUntil(expiresMs: number, clock: Clock): number {
  const seconds = Math.ceil((expiresMs - clock.realtime()) / 1000)
  if (seconds >= 1 && seconds <= EXPIRY_SECONDS_MAX) return seconds
  throw new RequestProblem([{ field: 'body.expiresAt', message: `expected a time within the next ${EXPIRY_SECONDS_MAX} seconds` }])
}

const READ_QUERY = z.object({
  topic: FILTER,
  limit: z.coerce.number().int().min(1).max(PAGE_MAX).default(100),
  from: z
    .string()
    .default('newest')
    .describe(`"newest": the last ones; "earliest", an offset, or a time: ${TIME_FORMS}. A number is a time only together with \`to\`.`),
  to: z.string().optional().describe('End of the time range, exclusive.'),
  where: WHERE,
  decode: DECODE,
  payloadType: PAYLOAD_TYPE,
  order: z.enum(['oldest', 'newest']).optional().describe('Which come first. By default the newest, unless `from` says where to begin.'),
  after: AFTER.describe('`meta.next` of an earlier page: goes on behind it, outside a search also with what has been published since.'),
  payload: PAYLOAD_FORM,
})
type ReadQuery = z.output<typeof READ_QUERY>

/** With `to`, `where`, `decode` or `order`, the request is a bounded search. Without them it pages through the logs and has no last page. */
function readRoute(
  messages: MessageClient,
  searches: SearchClient,
  clock: Clock,
  checkEmpty: EmptyCheck,
  withRecords: WithRecords,
): ApiRoute {
  const share = new LoopShare(clock)
  return tenantRoute(
    {
      method: 'get',
      path: '/messages',
      returnsMessages: true,
      tag: 'Messages',
      summary: 'Browse stored messages, or search them with `where`, `to` or `order`',
      role: 'viewer',
      query: READ_QUERY,
      reply: z.object({ data: z.array(MESSAGE), meta: COVERAGE.partial() }),
      failures: SEARCH_FAILURES,
    },
    async ({ query, isAbandoned }) => {
      const { topic, limit, to, where, decode, payloadType, order, after, payload } = query
      const nowMs = clock.realtime()
      const start = startOf(query, nowMs)
      if (to === undefined && where === undefined && decode === undefined && order === undefined) {
        const place: ReadStart = after === undefined ? start : { kind: 'after', cursor: after }
        const page = await withField('query.after', () => messages.read(topic, place, limit, SHOWN_BYTES_MAX))
        if (page.messages.length === 0 && after === undefined) checkEmpty(topic)
        return { data: await showAll(await withRecords(page.messages), payload, share), meta: { next: page.next } }
      }
      const range = rangeOf(start, query, nowMs)
      const found = accepted(
        await searches.find({
          filter: topic,
          range,
          where,
          decode,
          payloadType,
          after,
          limit,
          payloadBytesMax: SHOWN_BYTES_MAX,
          isAbandoned,
        }),
      )
      if (found.scanned === 0 && after === undefined) checkEmpty(topic)
      return { data: await showAll(await withRecords(found.messages), payload, share), meta: coverageOf(found) }
    },
  )
}

function startOf({ from, to }: ReadQuery, nowMs: number): ReadStart {
  if (from === 'newest' || from === 'earliest') return { kind: from }
  const offset = to === undefined ? COUNT_PARAM.safeParse(from).data : undefined
  return offset === undefined ? { kind: 'time', timeMs: timeIn('from', from, nowMs) } : { kind: 'offset', offset }
}

function rangeOf(start: ReadStart, { to, order }: ReadQuery, nowMs: number): SearchRange {
  const fromMs = start.kind === 'time' ? start.timeMs : 0
  const toMs = to === undefined ? Number.POSITIVE_INFINITY : timeIn('to', to, nowMs)
  if (fromMs > toMs) throw problemIn('from', 'expected a time before `to`')
  const isNewestFirst = order === undefined ? start.kind === 'newest' : order === 'newest'
  return { fromMs, toMs, fromOffset: start.kind === 'offset' ? start.offset : 0, isNewestFirst }
}

const bytesOf = (base64: string | undefined): Buffer | undefined => (base64 === undefined ? undefined : Buffer.from(base64, 'base64'))

export async function showAll(
  messages: readonly MessageExcerpt[],
  form: PayloadForm,
  share: LoopShare,
): Promise<z.input<typeof MESSAGE>[]> {
  const shown: z.input<typeof MESSAGE>[] = []
  for (const message of messages) {
    await share.enter()
    shown.push(shownOf(message, form))
  }
  return shown
}

function shownOf(message: MessageExcerpt, form: PayloadForm) {
  const { topic, partition, offset, storedMs, expiryMs, qos, retain, payload, payloadBytes, properties, propertiesTruncated } = message
  return {
    topic,
    ...(partition !== undefined && { partition }),
    id: `${message.log}-${offset}`,
    offset,
    storedAt: formatRfc3339(storedMs),
    ...(expiryMs !== 0 && { expiresAt: formatRfc3339(expiryMs) }),
    qos,
    retain,
    ...payloadIn(form, payload, payloadBytes),
    ...shownProperties(properties),
    ...(propertiesTruncated && { propertiesTruncated }),
    ...(message.kafka && { kafka: shownRecord(message.kafka) }),
  }
}

export function shownProperties({ isText, contentType, responseTopic, correlationData, userProperties }: MessageProperties) {
  const properties = {
    ...(isText === true && { payloadFormatIndicator: true }),
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData: correlationData.toString('base64') }),
    ...(userProperties !== undefined && { userProperties: userProperties.map(([name, value]): [string, string] => [name, value]) }),
  }
  return Object.keys(properties).length === 0 ? {} : { properties }
}
