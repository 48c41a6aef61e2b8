// SPDX-License-Identifier: Apache-2.0
// Applies the ACL rules and schemas of topics to every message that enters amq.topic, by whatever route. A message that is published
// to it directly is also appended to its topic. Queues get that message from the router, with all its properties; the forwarder skips
// the topic's copy (D-1160).

import { isValidTopic } from '#base/topic-filter'
import type { ClientScope } from '#broker'
import { Draft, type Shard } from '#messaging'
import { AmqpError } from '../codec/amqp-error.ts'
import { type AmqpContext, warn } from '../context.ts'
import { type AmqpMessage, TOPIC_DENIAL } from '../message.ts'
import { type DeferredKind, type Destination, discarding, publishOwnerOf, type Target } from '../routing/destination.ts'
import { routingKeysOf } from '../routing/extra-keys.ts'
import type { Router } from '../routing/router.ts'
import { toTopicMessage } from './conversion.ts'
import { isTopicExchange, swapSeparators, TOPIC_EXCHANGE, TOPIC_VHOST } from './names.ts'
import { deniedKeyOf, type TopicClient } from './topic-permissions.ts'

const ACKNOWLEDGED = discarding('stored')

const DENIED = 'its publisher, or the client that declared its queue, may not publish to the topic'

const refusing = (refusal: string): Destination => ({ ...discarding('full'), refusal })
const failing = (obstacle: string): Destination => ({ ...discarding('failed'), obstacle })

/** What becomes of a message at amq.topic. */
interface Admission {
  /** Takes the place of the exchange's bindings, if the message is not accepted. */
  readonly diversion?: Destination
  /** Appends an accepted message to its topic. Undefined if its routing key is no topic. */
  readonly copy?: Destination
}

export class TopicSpace {
  readonly #context: AmqpContext
  readonly #router: Router

  constructor(context: AmqpContext, router: Router) {
    this.#context = context
    this.#router = router
    router.extend({
      deferredGate: (exchange, message, kind) => (isTopicExchange(exchange) ? this.#admitDeferred(message, kind) : undefined),
    })
  }

  /**
   * Routes a new message. `client` is undefined for an operator. A mandatory message that neither a queue nor a connected subscriber wants
   * has no targets, so a returned message was delivered nowhere.
   */
  targetsOf(client: TopicClient | undefined, vhost: string, message: AmqpMessage, isMandatory: boolean): readonly Target[] {
    const scope = client?.scope ?? this.#context.shared.scopes.http
    if (message.exchange === TOPIC_EXCHANGE && vhost === TOPIC_VHOST) {
      const admission = this.#admit(scope, client, message)
      if (admission.diversion !== undefined) return [admission.diversion]
      const copy = this.#context.config().amqp.copyToTopics ? admission.copy : undefined
      const routed = this.#router.route(vhost, message)
      const isReturned =
        isMandatory && routed.length === 0 && copy !== undefined && !this.#context.engine.hasSubscribers(swapSeparators(message.routingKey))
      return copy === undefined || isReturned ? routed : [...routed, copy]
    }
    if (client !== undefined) this.#authorizeKeys(client, vhost, message)
    const targets = this.#router.route(vhost, message, (exchange) =>
      isTopicExchange(exchange) ? this.#admit(scope, client, message).diversion : undefined,
    )
    const refusal = this.#refusalOf(scope, client, targets)
    return refusal === undefined ? targets : [refusal]
  }

  /** Applies RabbitMQ's topic permissions on any other topic exchange. As there, only the exchange that the client names counts. */
  #authorizeKeys(client: TopicClient, vhost: string, message: AmqpMessage): void {
    const { grants } = client.scope.access
    const { exchange } = message
    if (grants?.hasTopicPermission(vhost, exchange) !== true || this.#router.typeOf(vhost, exchange) !== 'topic') return
    for (const key of routingKeysOf(message))
      if (!grants.allowsKey('write', vhost, exchange, key)) throw client.topicRefusal('write', exchange, key)
  }

  /** Follows a delayed message along today's bindings, so that its publisher learns now of a refusal that is already certain. */
  #refusalOf(scope: ClientScope, client: TopicClient | undefined, targets: readonly Target[]): Destination | undefined {
    for (const target of targets) {
      const due = target.kind === 'destination' ? target.due?.() : undefined
      if (due === undefined) continue
      const later = this.#router.routeTo(...due, (exchange) => (isTopicExchange(exchange) ? ACKNOWLEDGED : undefined))
      if (!later.includes(ACKNOWLEDGED)) continue
      const [, message] = due
      authorize(client, message)
      const outgoing = toTopicMessage(message, 0)
      if (!this.#isTopic(outgoing.topic)) return undefined
      const obstacle = scope.obstacleTo(outgoing.topic)
      if (obstacle !== undefined) return failing(obstacle)
      const problem = scope.precheck(outgoing)
      return problem === undefined ? undefined : refusing(`invalid message: ${problem}`)
    }
    return undefined
  }

  #admitDeferred(message: AmqpMessage, kind: DeferredKind): Destination | undefined {
    const { deferred } = this.#context.shared.scopes
    if (((message.topicDenials ?? 0) & TOPIC_DENIAL.ownKeys) === 0)
      return this.#admit(deferred, undefined, message, kind === 'due').diversion
    deferred.countDenial('publish')
    warn(this.#context, `a dead letter or delayed message does not enter amq.topic: ${DENIED}`, { key: message.routingKey })
    return refusing(DENIED)
  }

  #admit(scope: ClientScope, client: TopicClient | undefined, message: AmqpMessage, isAcknowledged = false): Admission {
    authorize(client, message)
    const topics = routingKeysOf(message).map(swapSeparators)
    const targets = topics.filter((topic) => this.#isTopic(topic)).map((topic) => scope.target(topic))
    const [target] = targets
    if (target === undefined) return {}
    const nowMs = this.#context.ports.clock.realtime()
    const draft = Draft.of(toTopicMessage(message, nowMs))
    draft.isAcknowledged = isAcknowledged
    const verdict = scope.validateAll(targets, draft)
    if (verdict === 'accept') return target.topic === topics[0] ? { copy: this.#appending(scope, target, draft, nowMs) } : {}
    if (verdict === 'dead-letter') return { diversion: this.#appending(scope, target, draft, nowMs) }
    if (verdict === 'unavailable') return { diversion: failing(draft.problem) }
    const problem = `invalid message: ${draft.problem}`
    if (verdict === 'disconnect' && client !== undefined) throw new AmqpError('PRECONDITION_FAILED', problem)
    return { diversion: verdict === 'drop' ? ACKNOWLEDGED : refusing(problem) }
  }

  #isTopic(name: string): boolean {
    return !name.startsWith('$') && isValidTopic(name, this.#context.config().mqtt.topicLevelsMax)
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

function authorize(client: TopicClient | undefined, message: AmqpMessage): void {
  const denied = client && deniedKeyOf(client.scope, message)
  if (client !== undefined && denied !== undefined) throw client.topicRefusal('write', TOPIC_EXCHANGE, denied)
}
