// SPDX-License-Identifier: Apache-2.0
// What a client's use of amq.topic means for topics: their ACL rules and schemas apply, and a published message is also appended to its
// topic. Queues get that message from the router, with all its properties; the forwarder skips the topic's copy (D-1160).

import { isValidTopic } from '#base/topic-filter'
import { type Access, IMPLIED_QOS } from '#broker'
import { ATTRIBUTE } from '#contract/record/record-batch'
import { deadLetterOf, type OutgoingMessage, type PayloadGuard } from '#messaging'
import { AmqpError } from '../codec/amqp-error.ts'
import { peekDeliveryMode } from '../codec/properties.ts'
import type { AmqpContext } from '../context.ts'
import type { AmqpMessage } from '../message.ts'
import { type Destination, discarding, publishOwnerOf, type Target } from '../routing/destination.ts'
import { routingKeysOf } from '../routing/extra-keys.ts'
import type { BindingDeclaration } from '../topology/model.ts'
import { qosOf, toTopicMessage } from './conversion.ts'
import { coveringFilter, swapSeparators, TOPIC_EXCHANGE, TOPIC_VHOST } from './names.ts'

const ACKNOWLEDGED = discarding('stored')

/** The part of a connection's authorizer that topic permissions need. */
export interface TopicClient {
  readonly access: Access
  topicRefusal(permission: 'read' | 'write', exchange: string, key: string): AmqpError
}

/** A binding needs the same permission as a subscription. Throws ACCESS_REFUSED. */
export function authorizeTopicBinding(client: TopicClient, { vhost, source, routingKey }: BindingDeclaration): void {
  if (source === TOPIC_EXCHANGE && vhost === TOPIC_VHOST && !client.access.maySubscribe(coveringFilter(routingKey), IMPLIED_QOS))
    throw client.topicRefusal('read', source, routingKey)
}

export class TopicSpace {
  readonly #context: AmqpContext
  readonly #topic = this.#appending((message) => message)

  constructor(context: AmqpContext) {
    this.#context = context
  }

  /**
   * The final targets of a client's message, given those that the router found. A mandatory message that neither a queue nor a
   * connected subscriber wants has none, so a returned message was delivered nowhere.
   */
  targetsOf(client: TopicClient, vhost: string, message: AmqpMessage, routed: readonly Target[], isMandatory: boolean): readonly Target[] {
    if (message.exchange !== TOPIC_EXCHANGE || vhost !== TOPIC_VHOST) return routed
    const { shared, engine, config } = this.#context
    const { access } = client
    const { routingKey, properties, body } = message
    const qos = qosOf(peekDeliveryMode(properties))
    for (const key of routingKeysOf(message))
      if (!access.mayPublish(swapSeparators(key), qos, false)) throw client.topicRefusal('write', TOPIC_EXCHANGE, key)
    const topic = swapSeparators(routingKey)
    if (topic.startsWith('$') || !isValidTopic(topic, config().mqtt.topicLevelsMax)) return routed
    const { guard, storesAuthor } = shared.router.shard(topic)
    const problem = guard?.validate(topic, false, body, 0, body.length, access.principal)
    if (guard !== undefined && problem !== undefined) return [this.#destinationOfInvalid(guard, problem, access)]
    if (isMandatory && routed.length === 0 && !engine.hasSubscribers(topic)) return routed
    return [...routed, storesAuthor === true ? this.#appending((outgoing) => ({ ...outgoing, author: access.principal })) : this.#topic]
  }

  #destinationOfInvalid(guard: PayloadGuard, problem: string, { principal }: Access): Destination {
    if (guard.onInvalid === 'disconnect') throw new AmqpError('PRECONDITION_FAILED', `invalid message: ${problem}`)
    if (guard.onInvalid === 'dead-letter') return this.#appending((message) => deadLetterOf(guard, message, problem, principal).message)
    return guard.onInvalid === 'drop' ? ACKNOWLEDGED : { ...discarding('full'), refusal: `invalid message: ${problem}` }
  }

  /** Does not use `publishMessage`, which would validate the payload again. */
  #appending(transform: (message: OutgoingMessage) => OutgoingMessage): Destination {
    return {
      kind: 'destination',
      deliver: (message, _record, listener, tag) => {
        const { clock, router, publisher } = this.#context.shared
        const outgoing = transform(toTopicMessage(message, clock.realtime()))
        const { topic, qos, publisher: id, expiryMs, sequence, headers, payload, author } = outgoing
        const attributes = qos | (expiryMs === 0 ? 0 : ATTRIBUTE.expiry) | (headers.length === 0 ? 0 : ATTRIBUTE.headers)
        const owner = publishOwnerOf(listener)
        publisher.publish(
          router.shard(topic),
          attributes,
          id,
          expiryMs,
          sequence,
          headers,
          payload,
          0,
          payload.length,
          owner,
          tag,
          0,
          author,
        )
      },
    }
  }
}
