// SPDX-License-Identifier: Apache-2.0
// Routes that publish a message and get messages. As in RabbitMQ, they are meant for scripts: a get is settled before it is answered.
import * as z from 'zod'
import { isJsonString } from '#base/text/json-outline'
import { decodeUtf8 } from '#base/text/utf8'
import type { Settlement } from '#contract/client/queue-client'
import { BODY_BYTES_MAX } from '#contract/http/json-body'
import { decodePayload } from '#contract/http/payload-input'
import { SHORT_STRING } from '#contract/resource/amqp-fields'
import { anyNotation } from '../admin/common-admin.ts'
import { createMessage, publish } from '../admin/publish.ts'
import { type Taken, takeMessages } from '../admin/take-messages.ts'
import { AmqpError } from '../codec/amqp-error.ts'
import { exactTable } from '../codec/field-json.ts'
import type { Properties } from '../codec/properties.ts'
import { arrayText, type Row } from './listing.ts'
import { badRequest, json, notAuthorised, streamedJson } from './reply.ts'
import { FIELD_TABLE, INTEGER, type ManagementRequest, objectOrEmpty, type Route, UINT64 } from './route.ts'

/** Holds a message of the default maximum size in base64. */
const PUBLISH_BYTES_MAX = 24 * BODY_BYTES_MAX
const GET_COUNT_MAX = 10_000

const TEXT = SHORT_STRING.optional()
const OCTET = anyNotation(z.int().min(0).max(255)).optional()
const PROPERTIES = z.object({
  content_type: TEXT,
  content_encoding: TEXT,
  headers: FIELD_TABLE.optional(),
  delivery_mode: OCTET,
  priority: OCTET,
  correlation_id: TEXT,
  reply_to: TEXT,
  expiration: TEXT,
  message_id: TEXT,
  timestamp: UINT64.optional(),
  type: TEXT,
  user_id: TEXT,
  app_id: TEXT,
  cluster_id: TEXT,
})

const PUBLICATION = z.object({
  routing_key: SHORT_STRING,
  properties: objectOrEmpty(PROPERTIES),
  payload: z.custom<Buffer>((text) => Buffer.isBuffer(text) && isJsonString(text), 'expected a string'),
  payload_encoding: z.enum(['string', 'base64']),
})

/** Looking at a message never counts towards a delivery limit. */
const SETTLEMENTS = {
  ack_requeue_true: 'release',
  ack_requeue_false: 'accept',
  reject_requeue_true: 'release',
  reject_requeue_false: 'reject',
} as const satisfies Record<string, Settlement>

const GET = z.object({
  count: INTEGER.pipe(z.int().min(0).max(GET_COUNT_MAX)),
  ackmode: z.enum(Object.keys(SETTLEMENTS) as (keyof typeof SETTLEMENTS)[]),
  encoding: z.enum(['auto', 'base64']),
  truncate: INTEGER.pipe(z.int().min(0)).nullish(),
})

export const messageRoutes: readonly Route[] = [
  { method: 'POST', role: 'operator', path: '/exchanges/:vhost/:name/publish', bodyBytesMax: PUBLISH_BYTES_MAX, handle: publishMessage },
  { method: 'POST', role: 'operator', path: '/queues/:vhost/:name/get', handle: getMessages },
]

const camelCase = (name: string): string => name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase())
const snakeCase = (name: string): string => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
const renamed = (object: object, rename: (name: string) => string): Row =>
  Object.fromEntries(Object.entries(object).flatMap(([name, value]) => (value === undefined ? [] : [[rename(name), value]])))

async function publishMessage(request: ManagementRequest): Promise<Response> {
  const { deps, caller } = request
  const { vhost, name } = request.exchange()
  const authorizer = caller.authorizer(vhost)
  const { routing_key: key, properties, payload, payload_encoding: encoding } = await request.body(PUBLICATION, 'payload')
  const body = await decodePayload({ payload, payloadEncoding: encoding === 'base64' ? 'base64' : 'text' }, deps.share)
  const message = createMessage(deps, name, key, renamed(properties, camelCase) as Properties, body)
  const { outcome } = await publish(deps, vhost, message, { authorizer, isMandatory: true }).catch((error: unknown) => {
    // RabbitMQ reports whatever closes the publishing channel as 400, even a missing permission.
    throw error instanceof AmqpError ? badRequest(`${error.code} ${error.message}`) : error
  })
  if (outcome === 'full') throw badRequest('a full queue refused the message; other queues may have it')
  return json({ routed: outcome === 'stored' })
}

async function getMessages(request: ManagementRequest): Promise<Response> {
  const { deps, caller, raw } = request
  const { vhost, name } = request.queue()
  const authorizer = caller.authorizer(vhost)
  const queue = asChannel(() => {
    authorizer?.require('read', 'queue', name)
    return deps.topology.queueFor(vhost, name, caller.connection)
  })
  const { count, ackmode, encoding, truncate } = await request.body(GET)
  const options = { count, settlement: SETTLEMENTS[ackmode], authorizer, payloadBytesMax: truncate ?? undefined }
  const messages = await takeMessages(deps, queue, { ...options, isAbandoned: () => raw.signal.aborted })
  const rows = async function* () {
    for (const message of messages) yield [messageRow(message, encoding)]
  }
  return streamedJson(arrayText(deps.share, rows()))
}

/** RabbitMQ gets messages through a channel, and gives that channel's error as the reason. */
function asChannel<T>(step: () => T): T {
  try {
    return step()
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error
    throw error.reply === 'ACCESS_REFUSED' ? notAuthorised(error.text, error.message) : badRequest(`${error.code} ${error.message}`)
  }
}

function messageRow({ exchange, routingKey, properties, payload, payloadBytes, isRedelivered, ready }: Taken, encoding: string): Row {
  const fields = renamed({ ...properties, headers: properties.headers && exactTable(properties.headers) }, snakeCase)
  const text = encoding === 'auto' ? decodeUtf8(payload) : undefined
  return {
    payload_bytes: payloadBytes,
    redelivered: isRedelivered,
    exchange,
    routing_key: routingKey,
    message_count: ready,
    // Erlang's empty object, which typed clients have learnt to expect.
    properties: Object.keys(fields).length === 0 ? [] : fields,
    payload: text ?? payload.toString('base64'),
    payload_encoding: text === undefined ? 'base64' : 'string',
  }
}
