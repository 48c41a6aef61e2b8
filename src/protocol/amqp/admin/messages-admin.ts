// SPDX-License-Identifier: Apache-2.0
// Admin routes that peek at and purge the ready messages and the waiting dead letters of a queue.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { PAYLOAD, PAYLOAD_FORM, payloadIn } from '#broker'
import { type QueueMessage, UNROUTABLE } from '#contract/client/queue-client'
import { lossOf } from '#contract/http/preview'
import { type ApiRoute, FLAG_PARAM, TIME, tenantRoute } from '#contract/http/route'
import { TABLE } from '#contract/resource/amqp-fields'
import { tableToJson } from '../codec/field-json.ts'
import { decodeProperties } from '../codec/properties.ts'
import { decodeMessage } from '../message.ts'
import { causeOf, uidOfLane, WAIT_CAUSES } from '../routing/dead-letter-lanes.ts'
import { REASON_NAMES } from '../routing/death-history.ts'
import type { Queue } from '../topology/model.ts'
import { type AdminDeps, CHANGE, COUNT, NAME_PARAMS, READ, VHOST_QUERY } from './common-admin.ts'
import { describeObjects } from './deletion-effects.ts'

const PEEK_COUNT_MAX = 100
const PEEK_BYTES_MAX = 1024 * 1024

const MESSAGE = z
  .object({
    exchange: z.string(),
    routingKey: z.string(),
    storedAt: TIME,
    redelivered: z.boolean(),
    properties: TABLE.describe('The AMQP properties, including `headers`.'),
    ...PAYLOAD,
  })
  .meta({ id: 'AmqpMessage' })

const DEAD_LETTER = MESSAGE.omit({ redelivered: true })
  .extend({
    reason: z.string().describe('Why the queue discarded the message, as in `x-death`.'),
    cause: z
      .enum(WAIT_CAUSES)
      .describe('Why it waits: it is being forwarded, has no route, its target is full or unavailable, or it is too large for its target.'),
    target: z.string().optional().describe('The queue that it waits for.'),
  })
  .meta({ id: 'AmqpDeadLetter' })

const PEEK_QUERY = VHOST_QUERY.extend({
  limit: z.coerce.number().int().min(1).max(PEEK_COUNT_MAX).default(10).describe('Fewer are returned once they exceed 1 MiB.'),
  payload: PAYLOAD_FORM,
})

export function messageRoutes({ topology, engine }: AdminDeps): readonly ApiRoute[] {
  const common = { path: '/amqp/queues/{name}/messages', params: NAME_PARAMS, failures: CHANGE.failures }
  return [
    tenantRoute(
      {
        ...READ,
        ...common,
        summary: 'Show the next ready messages of a queue without consuming them',
        returnsMessages: true,
        query: PEEK_QUERY,
        reply: z.object({ data: z.array(MESSAGE) }),
      },
      async ({ params: { name }, query: { vhost, limit, payload } }) => {
        const queue = topology.queueFor(vhost, name, undefined)
        if (queue.type === 'stream')
          throw new PlatformError(ERROR_CODES.conflict, `'${name}' is a stream: consume it with x-stream-offset, which removes nothing`)
        const messages = await topology.withQueue(queue, (id) => engine.queues.peek(id, limit, PEEK_BYTES_MAX))
        return { data: messages.map((message) => ({ ...envelopeJson(message), ...payloadIn(payload, message.payload) })) }
      },
    ),
    tenantRoute(
      {
        ...CHANGE,
        ...common,
        method: 'delete',
        summary: 'Purge the ready messages of a queue',
        query: VHOST_QUERY,
        reply: z.object({ purged: COUNT }),
        risk: 'data-loss',
        preview: async ({ params: { name }, query, estimate }) => {
          const queue = topology.queueFor(query.vhost, name, undefined)
          if (queue.type === 'stream') throw new PlatformError(ERROR_CODES.conflict, `'${name}' is a stream, which cannot be purged`)
          const stats = await estimate(topology.withQueue(queue, (id) => engine.queues.stats(id)))
          return lossOf(
            'data-loss',
            `the ready messages of ${describeObjects([queue])} are deleted`,
            stats && { messages: stats.ready, bytes: stats.readyBytes },
          )
        },
      },
      async ({ params, query }) => ({ purged: await topology.purgeQueue(query.vhost, params.name, undefined) }),
    ),
  ]
}

export function deadLetterRoutes({ topology, engine }: AdminDeps): readonly ApiRoute[] {
  const common = { path: '/amqp/queues/{name}/dead-letters', params: NAME_PARAMS, failures: CHANGE.failures }
  const sourceOf = (vhost: string, name: string): Queue => {
    const queue = topology.queueFor(vhost, name, undefined)
    if (queue.type === 'stream') throw new PlatformError(ERROR_CODES.conflict, `'${name}' is a stream, which has no dead letters`)
    return queue
  }
  return [
    tenantRoute(
      {
        ...READ,
        ...common,
        summary: 'Show the dead letters that a queue has not forwarded yet',
        returnsMessages: true,
        query: PEEK_QUERY,
        reply: z.object({ data: z.array(DEAD_LETTER) }),
      },
      async ({ params: { name }, query: { vhost, limit, payload } }) => {
        const letters = await topology.withQueue(sourceOf(vhost, name), (id) => engine.queues.peekDeadLetters(id, limit, PEEK_BYTES_MAX))
        const data = letters.map((letter) => {
          const { redelivered: _, ...envelope } = envelopeJson(letter)
          const target = topology.catalog.queueById(uidOfLane(letter.lane ?? UNROUTABLE))?.name
          return {
            ...envelope,
            reason: REASON_NAMES[letter.reason],
            cause: causeOf(letter.lane),
            target,
            ...payloadIn(payload, letter.payload),
          }
        })
        return { data }
      },
    ),
    tenantRoute(
      {
        ...CHANGE,
        ...common,
        method: 'delete',
        summary: 'Purge the dead letters that a queue cannot forward',
        query: VHOST_QUERY.extend({ unroutable: FLAG_PARAM.optional().describe('Keep those that wait for a full or unavailable target.') }),
        reply: z.object({ purged: COUNT }),
        risk: 'data-loss',
        preview: async ({ params: { name }, query: { vhost, unroutable }, estimate }) => {
          const queue = sourceOf(vhost, name)
          const stats = await estimate(topology.withQueue(queue, (id) => engine.queues.stats(id)))
          if (stats?.deadLetters === 0) return []
          const message = `the ${unroutable ? 'unroutable' : 'waiting'} dead letters of ${describeObjects([queue])} are deleted`
          return lossOf('data-loss', message, unroutable ? undefined : stats && { messages: stats.deadLetters })
        },
      },
      async ({ params: { name }, query: { vhost, unroutable } }) => ({
        purged: await topology.withQueue(sourceOf(vhost, name), (id) =>
          engine.queues.purgeDeadLetters(id, unroutable ? UNROUTABLE : undefined),
        ),
      }),
    ),
  ]
}

function envelopeJson(stored: QueueMessage) {
  const { exchange, routingKey, properties } = decodeMessage(stored.headers, stored.payload)
  const { headers, ...others } = decodeProperties(properties)
  return {
    exchange,
    routingKey,
    storedAt: formatRfc3339(stored.storedMs),
    redelivered: stored.attempt > 1,
    properties: { ...others, headers: headers && tableToJson(headers) },
  }
}
