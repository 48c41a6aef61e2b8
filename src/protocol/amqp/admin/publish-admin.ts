// SPDX-License-Identifier: Apache-2.0
// Admin routes that publish one message to an exchange or a queue. It is routed like a client's message, under the operators' scope.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { type ApiRoute, tenantRoute } from '#contract/http/route'
import { SHORT_STRING, TABLE } from '#contract/resource/amqp-fields'
import { tableFromJson } from '../codec/field-json.ts'
import type { AmqpMessage } from '../message.ts'
import { type AdminDeps, CHANGE, checkField, NAME_PARAMS, VHOST_QUERY } from './common-admin.ts'
import { createMessage, publish } from './publish.ts'

const PERSISTENT = 2
const QUEUES_SHOWN = 100

const CONTENT = z.strictObject({
  ...PAYLOAD_INPUT,
  headers: TABLE.optional(),
  contentType: SHORT_STRING.optional(),
  correlationId: SHORT_STRING.optional(),
  replyTo: SHORT_STRING.optional(),
  priority: z.number().int().min(0).max(255).optional(),
})
const RESULT = z
  .object({
    routed: z.boolean().describe('False if no binding matched, so that the message was dropped.'),
    queues: z.array(z.string()).describe(`The first ${QUEUES_SHOWN} queues that stored it. A delayed message has none yet.`),
  })
  .meta({ id: 'AmqpPublished' })

export function publishRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const failures = [...CHANGE.failures, ERROR_CODES.quotaExceeded]
  const common = {
    ...CHANGE,
    method: 'post',
    params: NAME_PARAMS,
    query: VHOST_QUERY,
    verbatimMember: 'payload',
    reply: RESULT,
    failures,
    risk: 'none',
    audit: 'event',
  } as const
  const routable = CONTENT.extend({ routingKey: SHORT_STRING.default('') }).meta({
    examples: [{ routingKey: 'order.new', payload: 'hello' }],
  })
  return [
    tenantRoute(
      { ...common, path: '/amqp/exchanges/{name}/messages', summary: 'Publish a message to an exchange', body: routable },
      async ({ params, query, body }) => respond(deps, query.vhost, await messageOf(deps, params.name, body.routingKey, body)),
    ),
    tenantRoute(
      {
        ...common,
        path: '/amqp/queues/{name}/messages',
        summary: 'Publish a message to a queue',
        body: CONTENT.meta({ examples: [{ payload: 'hello' }] }),
      },
      async ({ params, query: { vhost }, body }) =>
        respond(deps, vhost, await messageOf(deps, '', deps.topology.queueFor(vhost, params.name, undefined).name, body)),
    ),
  ]
}

async function messageOf(deps: AdminDeps, exchange: string, routingKey: string, content: z.output<typeof CONTENT>): Promise<AmqpMessage> {
  const { headers, contentType, correlationId, replyTo, priority } = content
  const body = await decodePayload(content, deps.share)
  return checkField('body.headers', () => {
    const properties = {
      headers: headers && tableFromJson(headers),
      deliveryMode: PERSISTENT,
      contentType,
      correlationId,
      replyTo,
      priority,
    }
    return createMessage(deps, exchange, routingKey, properties, body)
  })
}

async function respond(deps: AdminDeps, vhost: string, message: AmqpMessage): Promise<z.input<typeof RESULT>> {
  const { outcome, targets } = await publish(deps, vhost, message)
  if (outcome === 'full') throw new PlatformError(ERROR_CODES.quotaExceeded, 'a full queue refused the message; other queues may have it')
  const queues = targets.flatMap((target) => (target.kind === 'queue' ? target.name : []))
  return { routed: outcome === 'stored', queues: queues.slice(0, QUEUES_SHOWN) }
}
