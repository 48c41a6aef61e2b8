// SPDX-License-Identifier: Apache-2.0
// Delayed messages and their recall, on the broker's delayed store. A recall handle is 'dueMs.id.messageId'.
import { IMPLIED_QOS } from '#broker'
import { decodeMessageProperties } from '#contract/record/message-properties'
import type { RocketmqContext } from '../context.ts'
import { PROPERTY } from '../message.ts'
import type { Caller } from '../method.ts'
import { StatusError } from '../status.ts'
import { failureOf, type NewMessage, ROCKETMQ_PUBLISHER } from '../topic-writer.ts'

const RECALL_HANDLE = /^(\d{1,14})\.(\d{1,15})\.(.+)$/s

/** Resolves with the recall handle once the message is durable. */
export async function schedule(
  { shared, config }: RocketmqContext,
  message: NewMessage,
  messageId: string,
  delayMs: number,
  { clientId, access: { principal, account } }: Caller,
): Promise<string> {
  if (delayMs > config().mqtt.delayedMax) throw new StatusError('ILLEGAL_DELIVERY_TIME', 'the delay exceeds mqtt.delayed_max')
  const { delayed } = shared.messaging
  const delaySeconds = delayMs / 1000
  const limit = delayed.limitReached(delaySeconds)
  if (shared.quota?.admits('delayed') === false) throw new StatusError('TOO_MANY_REQUESTS', shared.quota.refuse('delayed'))
  if (limit !== undefined) throw new StatusError('TOO_MANY_REQUESTS', `${limit} is reached`)
  const outcome = await delayed.schedule({
    ...message,
    qos: IMPLIED_QOS,
    retain: false,
    publisher: ROCKETMQ_PUBLISHER,
    clientId,
    messageExpirySeconds: undefined,
    delaySeconds,
    packetId: undefined,
    epoch: 0,
    author: { userName: principal.userName, source: account?.source ?? 'users', address: principal.address },
  })
  if (outcome.kind !== 'scheduled') throw failureOf(outcome)
  return `${outcome.key.dueMs}.${outcome.key.id}.${messageId}`
}

/** Resolves with the id of the recalled message. */
export async function recall({ shared, meta }: RocketmqContext, topic: string, handle: string): Promise<string> {
  const [, dueMs, id, messageId] = RECALL_HANDLE.exec(handle) ?? []
  if (messageId === undefined) throw new StatusError('BAD_REQUEST', 'the recall handle is malformed')
  const key = { dueMs: Number(dueMs), id: Number(id) }
  const [pending] = await meta.delayed.messages([key])
  const properties = pending?.topic === topic ? decodeMessageProperties(pending.headers).userProperties : undefined
  const isMatch = properties?.some(([name, value]) => name === PROPERTY.id && value === messageId) === true
  // Once a message is due, another node may be publishing it.
  if (isMatch && key.dueMs > meta.duties.clock.now() && (await shared.messaging.delayed.cancel(key))) return messageId
  throw new StatusError('MESSAGE_NOT_FOUND', 'the message is already delivered or recalled')
}
