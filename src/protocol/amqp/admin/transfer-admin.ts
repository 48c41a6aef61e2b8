// SPDX-License-Identifier: Apache-2.0
// Admin routes that export the messages of a queue or stream without consuming them, and that enqueue exported messages.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject } from '#base/text/json'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { QueueMessage } from '#contract/client/queue-client'
import { readJson } from '#contract/http/json-body'
import {
  decodeCursor,
  EXPORT_CURSOR,
  EXPORT_PAGE_BYTES,
  encodeCursor,
  exportPage,
  WHOLE_PAYLOAD,
  wholePayload,
} from '#contract/http/message-export'
import { IGNORED, IMPORT_ROUTE, importLines } from '#contract/http/message-import'
import { decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { type ApiRoute, RequestProblem, TIME, tenantRoute } from '#contract/http/route'
import { SHORT_STRING, TABLE } from '#contract/resource/amqp-fields'
import { FRAME_BYTES_MAX } from '../codec/frame.ts'
import { decodeProperties } from '../codec/properties.ts'
import { integerOf, tableFromTypedJson, tableToTypedJson } from '../codec/typed-json.ts'
import { type AmqpMessage, decodeMessage } from '../message.ts'
import { browseStream } from '../stream/streams.ts'
import type { Queue } from '../topology/model.ts'
import { OrderedWriter, type Prefix } from '../transfer/ordered-writer.ts'
import { type AdminDeps, CHANGE, checkField, NAME_PARAMS, READ, VHOST_FILTER, VHOST_QUERY } from './common-admin.ts'
import { createMessage, publish } from './publish.ts'

const WHOLE = z.number().int().min(0)
const CURSOR = z.object({ uid: WHOLE, priority: WHOLE, position: WHOLE, end: WHOLE })

const EXPORTED = z
  .object({
    queue: z.string(),
    vhost: z.string(),
    exchange: z.string(),
    routingKey: z.string(),
    storedAt: TIME,
    properties: TABLE.describe('In `headers`, a value that JSON has no type for is an object such as {"@type": "int32", "value": 7}.'),
    ...WHOLE_PAYLOAD,
  })
  .meta({ id: 'ExportedAmqpMessage' })

/** Not SHORT_STRING: a property may hold binary data, which is exported as lone surrogates. */
const TEXT = z.string().optional()
const OCTET = WHOLE.max(255).optional()
/** Headers fit in one frame, of which two bytes can become three JSON values, such as {"@type":"uint8","value":255}. */
const HEADER_LIMITS = { valuesMax: 1.5 * FRAME_BYTES_MAX, bytesMax: 16 * FRAME_BYTES_MAX } as const
const LINE = z.strictObject({
  queue: z.string().optional(),
  vhost: z.string().default('/'),
  exchange: SHORT_STRING.default(''),
  routingKey: SHORT_STRING.optional(),
  storedAt: IGNORED,
  properties: z
    .strictObject({
      contentType: TEXT,
      contentEncoding: TEXT,
      headers: z.custom<Record<string, unknown>>(isJsonObject, 'expected an object').optional(),
      deliveryMode: OCTET,
      priority: OCTET,
      correlationId: TEXT,
      replyTo: TEXT,
      expiration: TEXT,
      messageId: TEXT,
      timestamp: z
        .custom((json) => integerOf('timestamp', json) !== undefined, 'expected seconds since 1970')
        .transform((json) => integerOf('timestamp', json))
        .optional(),
      type: TEXT,
      userId: TEXT,
      appId: TEXT,
      clusterId: TEXT,
    })
    .default({ deliveryMode: 2 }),
  ...PAYLOAD_INPUT,
})

export const transferRoutes = (deps: AdminDeps): readonly ApiRoute[] => [exportRoute(deps), importRoute(deps)]

function exportRoute({ topology, engine, share }: AdminDeps): ApiRoute {
  return tenantRoute(
    {
      ...READ,
      path: '/amqp/queues/{name}/export',
      summary: 'Export the ready and unacknowledged messages of a queue, or a stream, without consuming them',
      returnsMessages: true,
      params: NAME_PARAMS,
      query: VHOST_QUERY.extend({ after: EXPORT_CURSOR }),
      reply: exportPage(EXPORTED),
      failures: CHANGE.failures,
    },
    async ({ params: { name }, query: { vhost, after } }) => {
      const queue = topology.queueFor(vhost, name, undefined)
      const { uid } = queue.id
      const cursor = decodeCursor(CURSOR, after)
      if (cursor !== undefined && cursor.uid !== uid)
        throw new PlatformError(ERROR_CODES.conflict, `'${name}' was deleted during the export`)
      const { messages, next } = await (queue.type === 'stream'
        ? browseStream(engine, queue, cursor, EXPORT_PAGE_BYTES)
        : topology.withQueue(queue, (id) => engine.queues.browse(id, cursor, EXPORT_PAGE_BYTES)))
      const data: z.input<typeof EXPORTED>[] = []
      for (const message of messages) {
        await share.enter()
        data.push(lineOf(queue, message))
      }
      return { data, meta: { next: next && encodeCursor({ uid, ...next }) } }
    },
  )
}

function lineOf({ name, vhost }: Queue, stored: QueueMessage): z.input<typeof EXPORTED> {
  const { exchange, routingKey, properties } = decodeMessage(stored.headers, stored.payload)
  const { headers, timestamp, ...others } = decodeProperties(properties)
  return {
    queue: name,
    vhost,
    exchange,
    routingKey,
    storedAt: formatRfc3339(stored.storedMs),
    properties: {
      ...others,
      ...(timestamp !== undefined && { timestamp: timestamp > Number.MAX_SAFE_INTEGER ? String(timestamp) : Number(timestamp) }),
      ...(headers !== undefined && { headers: tableToTypedJson(headers) }),
    },
    ...wholePayload(stored.payload),
  }
}

function importRoute(deps: AdminDeps): ApiRoute {
  return tenantRoute(
    {
      ...CHANGE,
      ...IMPORT_ROUTE,
      path: '/amqp/import',
      summary: 'Enqueue exported messages, without routing them',
      query: z.object({
        vhost: VHOST_FILTER.shape.vhost.describe('Replaces the `vhost` of each line.'),
        queue: z.string().optional().describe('Replaces the `queue` of each line.'),
      }),
    },
    async ({ query, body }) => {
      // Only its checks are used: a full queue would drop its oldest messages, or dead-letter the imported ones.
      const writer = new OrderedWriter(deps, deps.shared.scopes.http)
      let fitting: Prefix | undefined
      const report = await importLines(body, deps.share, {
        line: LINE,
        headersPath: ['properties', 'headers'],
        withHeaders: async (line, json, field) => {
          const headers = await readJson(json, deps.share, undefined, HEADER_LIMITS)
          if (!isJsonObject(headers)) throw new RequestProblem([{ field, message: 'expected an object' }])
          return { ...line, properties: { ...line.properties, headers } }
        },
        decode: async (line) => {
          const name = query.queue ?? line.queue
          if (name === undefined) throw new PlatformError(ERROR_CODES.invalid, 'queue: expected the name of a queue')
          const field = query.queue === undefined ? 'body.queue' : 'query.queue'
          const queue = checkField(field, () => deps.topology.queueFor(query.vhost ?? line.vhost, name, undefined))
          const payload = await decodePayload(line, deps.share)
          const { headers, ...others } = line.properties
          const message = checkField('body.properties', () =>
            createMessage(
              deps,
              line.exchange,
              line.routingKey ?? name,
              { ...others, headers: headers && tableFromTypedJson(headers) },
              payload,
            ),
          )
          const routed = { key: line, message, targets: [queue] } as const
          const refusal = writer.refusalOf(routed)
          if (refusal !== undefined) throw new PlatformError(ERROR_CODES.invalid, refusal)
          return routed
        },
        store: (lines) => {
          const fitted = writer.fit(lines)
          return lines.map(async ({ message, targets: [queue] }, at) => {
            fitting = await fitted
            if (at >= fitting.count) throw new PlatformError(ERROR_CODES.quotaExceeded, fitting.stop?.reason ?? '')
            await enqueue(deps, queue, message)
          })
        },
      })
      const isFull = fitting?.stop?.kind === 'full' && fitting.count === report.count
      return isFull && report.stop !== undefined ? { ...report, stop: { ...report.stop, isFull } } : report
    },
  )
}

async function enqueue(deps: AdminDeps, queue: Queue, message: AmqpMessage): Promise<void> {
  const { outcome } = await publish(deps, queue.vhost, message, { queue })
  if (outcome === 'full') throw new PlatformError(ERROR_CODES.quotaExceeded, `the queue '${queue.name}' is full`)
  if (outcome === 'unroutable') throw new PlatformError(ERROR_CODES.notFound, `the queue '${queue.name}' was deleted`)
}
