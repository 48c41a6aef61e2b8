// SPDX-License-Identifier: Apache-2.0
// What a client's use of amq.topic means for topics: their ACL rules and schemas apply, and a published message is also appended to its
// topic. Queues get that message from the router, with all its properties; the forwarder skips the topic's copy (D-1160).

import { isValidTopic } from '#base/topic-filter'
import { type ClientScope, IMPLIED_QOS } from '#broker'
import { Draft, type Shard } from '#messaging'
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
  readonly scope: ClientScope
  topicRefusal(permission: 'read' | 'write', exchange: string, key: string): AmqpError
}

/** A binding needs the same permission as a subscription. Throws ACCESS_REFUSED. */
export function authorizeTopicBinding(client: TopicClient, { vhost, source, routingKey }: BindingDeclaration): void {
  if (source === TOPIC_EXCHANGE && vhost === TOPIC_VHOST && !client.scope.access.maySubscribe(coveringFilter(routingKey), IMPLIED_QOS))
    throw client.topicRefusal('read', source, routingKey)
}

export class TopicSpace {
  readonly #context: AmqpContext

  constructor(context: AmqpContext) {
    this.#context = context
  }

  /**
   * The final targets of a client's message, given those that the router found. A mandatory message that neither a queue nor a
   * connected subscriber wants has none, so a returned message was delivered nowhere.
   */
  targetsOf(client: TopicClient, vhost: string, message: AmqpMessage, routed: readonly Target[], isMandatory: boolean): readonly Target[] {
    if (message.exchange !== TOPIC_EXCHANGE || vhost !== TOPIC_VHOST) return routed
    const { scope } = client
    const qos = qosOf(peekDeliveryMode(message.properties))
    for (const key of routingKeysOf(message))
      if (!scope.access.mayPublish(swapSeparators(key), qos, false)) throw client.topicRefusal('write', TOPIC_EXCHANGE, key)
    return this.admit(scope, vhost, message, routed, isMandatory)
  }

  /** `targetsOf` without the ACL, from which operators are exempt. */
  admit(scope: ClientScope, vhost: string, message: AmqpMessage, routed: readonly Target[], isMandatory: boolean): readonly Target[] {
    if (message.exchange !== TOPIC_EXCHANGE || vhost !== TOPIC_VHOST) return routed
    const { ports, engine, config } = this.#context
    const topic = swapSeparators(message.routingKey)
    if (topic.startsWith('$') || !isValidTopic(topic, config().mqtt.topicLevelsMax)) return routed
    const nowMs = ports.clock.realtime()
    const target = scope.target(topic)
    const draft = Draft.of(toTopicMessage(message, nowMs))
    const verdict = scope.validate(target, draft)
    if (verdict === 'disconnect') throw new AmqpError('PRECONDITION_FAILED', `invalid message: ${draft.problem}`)
    if (verdict === 'drop') return [ACKNOWLEDGED]
    if (verdict === 'dead-letter') return [this.#appending(scope, target, draft, nowMs)]
    if (verdict !== 'accept') return [{ ...discarding('full'), refusal: `invalid message: ${draft.problem}` }]
    if (isMandatory && routed.length === 0 && !engine.hasSubscribers(topic)) return routed
    return [...routed, this.#appending(scope, target, draft, nowMs)]
  }

  #appending(scope: ClientScope, target: Shard, draft: Draft, draftedMs: number): Destination {
    return {
      kind: 'destination',
      deliver: (_message, _record, listener, tag) => {
        // In a transaction, the time to live starts at the commit.
        if (draft.expiryMs !== 0) draft.expiryMs += this.#context.ports.clock.realtime() - draftedMs
        scope.publish(target, draft, publishOwnerOf(listener), tag)
      },
    }
  }
}
