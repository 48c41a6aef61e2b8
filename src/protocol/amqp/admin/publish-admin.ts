// SPDX-License-Identifier: Apache-2.0
// Admin routes that publish one message to an exchange or a queue. It is routed like a client's message, under the operators' scope.
import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { EnqueueOutcome } from '#contract/client/queue-client'
import { decodePayload, PAYLOAD_INPUT } from '#contract/http/payload-input'
import { type ApiRoute, RequestProblem, route } from '#contract/http/route'
import { tableFromJson } from '../codec/field-json.ts'
import { FRAME_BYTES_MAX, FRAME_OVERHEAD_BYTES, PROPERTIES_OFFSET } from '../codec/frame.ts'
import { encodeProperties } from '../codec/properties.ts'
import type { AmqpMessage } from '../message.ts'
import { withExtraKeys } from '../routing/extra-keys.ts'
import { type AdminDeps, CHANGE, checkField, NAME_PARAMS, SHORT_STRING, TABLE, VHOST_QUERY } from './common-admin.ts'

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
  } as const
  const routable = CONTENT.extend({ routingKey: SHORT_STRING.default('') }).meta({
    examples: [{ routingKey: 'order.new', payload: 'hello' }],
  })
  return [
    route(
      { ...common, path: '/amqp/exchanges/{name}/messages', summary: 'Publish a message to an exchange', body: routable },
      async ({ params, query, body }) => publish(deps, query.vhost, await messageOf(deps, params.name, body.routingKey, body)),
    ),
    route(
      {
        ...common,
        path: '/amqp/queues/{name}/messages',
        summary: 'Publish a message to a queue',
        body: CONTENT.meta({ examples: [{ payload: 'hello' }] }),
      },
      async ({ params, query: { vhost }, body }) =>
        publish(deps, vhost, await messageOf(deps, '', deps.topology.queueFor(vhost, params.name, undefined).name, body)),
    ),
  ]
}

const invalid = (field: string, message: string): RequestProblem => new RequestProblem([{ field, message }])

async function messageOf(
  { share, config }: AdminDeps,
  exchange: string,
  routingKey: string,
  content: z.output<typeof CONTENT>,
): Promise<AmqpMessage> {
  const { headers, contentType, correlationId, replyTo, priority } = content
  const body = await decodePayload(content, share)
  if (body.length > config().amqp.messageBytesMax) throw invalid('body.payload', 'the message exceeds amqp.message_bytes_max')
  return checkField('body.headers', () => {
    const properties = encodeProperties({
      headers: headers && tableFromJson(headers),
      deliveryMode: PERSISTENT,
      contentType,
      correlationId,
      replyTo,
      priority,
    })
    if (FRAME_OVERHEAD_BYTES + PROPERTIES_OFFSET + properties.length > FRAME_BYTES_MAX)
      throw invalid('body.headers', 'the headers exceed one frame')
    return withExtraKeys({ exchange, routingKey, properties, body })
  })
}

async function publish(
  { shared, engine, router, topicSpace }: AdminDeps,
  vhost: string,
  message: AmqpMessage,
): Promise<z.input<typeof RESULT>> {
  const scope = shared.scopes.http
  const refusal = scope.refusal(engine.queues.isBlocked)
  if (refusal !== undefined) throw new PlatformError(ERROR_CODES.quotaExceeded, `the message was not stored: ${refusal}; try again`)
  const problem = scope.checkSize(message.body.length)
  if (problem !== undefined) throw invalid('body.payload', problem)
  scope.charge(1, message.body.length)
  const targets = topicSpace.targetsOf(undefined, vhost, message, false)
  for (const target of targets) if (target.kind === 'destination' && target.refusal !== undefined) throw invalid('body', target.refusal)
  if (targets.length === 0) return { routed: false, queues: [] }
  const outcome = await new Promise<EnqueueOutcome>((resolve) =>
    router.deliver(targets, message, { onEnqueued: (_tag, how) => resolve(how) }, 0),
  )
  if (outcome === 'full') throw new PlatformError(ERROR_CODES.quotaExceeded, 'a full queue refused the message; other queues may have it')
  if (outcome === 'failed') throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the message may or may not be stored')
  const queues = outcome === 'deleted' ? [] : targets.flatMap((target) => (target.kind === 'queue' ? target.name : []))
  return { routed: outcome === 'stored', queues: queues.slice(0, QUEUES_SHOWN) }
}
