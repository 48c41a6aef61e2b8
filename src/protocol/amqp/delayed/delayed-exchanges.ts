// SPDX-License-Identifier: Apache-2.0
// Exchanges of the type x-delayed-message. A message with a delay waits in the delayed store, which appends it exactly once to an internal
// topic of its exchange. The forwarder reads that topic, and routes the message by the bindings of that moment (D-1164).
import { INTERNAL_TOPIC_PREFIX } from '#base/topic-filter'
import { integerField, stringOf } from '../codec/field-table.ts'
import { peekHeader, withHeader } from '../codec/properties.ts'
import { type AmqpContext, PROTOCOL_NAME, warn } from '../context.ts'
import { type AmqpMessage, encodeRecordHeaders } from '../message.ts'
import { type Destination, discarding, publishOwnerOf } from '../routing/destination.ts'
import { DELAYED_EXCHANGE_TYPE, type Exchange } from '../topology/model.ts'

const TOPIC_PREFIX = `${INTERNAL_TOPIC_PREFIX}amqp-delayed/`
export const DELAYED_FILTER = `${TOPIC_PREFIX}#`
/** The publisher id of the records of due messages. No session or connector has it. */
export const DELAYED_PUBLISHER = Number.MAX_SAFE_INTEGER - 1

const DELAY_HEADER = 'x-delay'

/** Includes the uid, so that the messages of a deleted exchange never reach a new one of the same name. */
export const delayedTopicOf = ({ vhost, name, uid }: Exchange): string =>
  TOPIC_PREFIX + [vhost, name, uid].map(encodeURIComponent).join('/')

/** Undefined if the exchange routes the message at once. */
export function delayedDestination(context: AmqpContext, exchange: Exchange, routed: AmqpMessage): Destination | undefined {
  if (exchange.type !== DELAYED_EXCHANGE_TYPE) return undefined
  const delayMs = delayOf(routed)
  if (delayMs <= 0) return undefined
  const { shared } = context
  const delaySeconds = delayMs / 1000
  const limit = shared.messaging.delayed.limitReached(delaySeconds)
  if (limit !== undefined) {
    const refusal = `a delayed message is refused by ${limit}`
    warn(context, refusal, { exchange: exchange.name })
    // Dead letters and forwarded messages are retried after 'failed', which helps only if other messages are in the way.
    return { ...discarding(limit === 'mqtt.delayed_max' ? 'full' : 'failed'), refusal }
  }
  // As in RabbitMQ, the negative value keeps further exchanges from delaying the message again.
  const whenDue = (message: AmqpMessage): AmqpMessage => ({
    ...message,
    properties: withHeader(message.properties, DELAY_HEADER, integerField(-delayMs)),
  })
  return {
    kind: 'destination',
    due: () => [exchange, whenDue(routed)],
    deliver(message, _record, listener, tag) {
      const head = { topic: delayedTopicOf(exchange), qos: 1, retain: false, publisher: DELAYED_PUBLISHER, clientId: PROTOCOL_NAME }
      const content = { headers: encodeRecordHeaders(whenDue(message)), payload: Buffer.from(message.body) }
      const publish = { ...head, ...content, delaySeconds, messageExpirySeconds: undefined, packetId: undefined, epoch: 0 }
      shared.messaging.delayed.accept(publish, publishOwnerOf(listener), tag)
    },
  }
}

/** In whole milliseconds; 0 unless the header is a number, or a string that spells one. */
function delayOf({ properties }: AmqpMessage): number {
  const field = peekHeader(properties, DELAY_HEADER)
  const value = field?.type === 'decimal' ? field.value / 10 ** field.scale : (stringOf(field) ?? field?.value)
  const delayMs = typeof value === 'object' || typeof value === 'boolean' ? 0 : Number(value)
  return delayMs > 0 ? Math.min(Math.ceil(delayMs), Number.MAX_SAFE_INTEGER) : 0
}
