// SPDX-License-Identifier: Apache-2.0
// How ACL rules and RabbitMQ permissions apply to the keys of amq.topic. Every decision is made on the client's own broker, because the
// engine that routes a message later knows neither the client nor, perhaps, the rules in the broker's file (D-1783).
import { type ClientScope, IMPLIED_QOS, type ResourceKind } from '#broker'
import { isCopyTopic } from '#contract/record/copy-origin'
import type { AmqpError } from '../codec/amqp-error.ts'
import { peekDeliveryMode } from '../codec/properties.ts'
import { type AmqpMessage, decodeMessage, isDeadLetterRecord, isRecordOf, TOPIC_DENIAL } from '../message.ts'
import { earlierKeysOf } from '../routing/death-history.ts'
import type { Target } from '../routing/destination.ts'
import { routingKeysOf } from '../routing/extra-keys.ts'
import type { BindingDeclaration } from '../topology/model.ts'
import { qosOf, toTopicMessage } from './conversion.ts'
import { coveringFilter, swapSeparators, TOPIC_EXCHANGE, TOPIC_VHOST } from './names.ts'

/** The part of a connection's authorizer that topic permissions need. */
export interface TopicClient {
  readonly scope: ClientScope
  topicRefusal(permission: 'read' | 'write', exchange: string, key: string): AmqpError
}

/** A key that someone else has connected to the client's queue. The permission on the queue covers it, unless a deny rule names its topic. */
const CONNECTED_KEY: ResourceKind<'publish' | 'subscribe'> = {
  decide: (access, action, key) => !access.deniesSpecifically(action, swapSeparators(key), IMPLIED_QOS),
}

/**
 * A key that starts with '$' reaches no topic, and AMQP gives that character no meaning. So the names that MQTT reserves are open, and
 * a rule on '#' covers such a key as it covers any other.
 */
const asOrdinary = (name: string): string => `%24${name.slice(1)}`

export function mayPublishKey({ access }: Pick<ClientScope, 'access'>, key: string, qos = IMPLIED_QOS): boolean {
  const topic = swapSeparators(key)
  const isGranted = access.grants?.allowsTopicKey('write', key) === true
  if (access.mayPerform('publish', topic, qos, isGranted)) return true
  return (
    key.startsWith('$') &&
    !access.deniesSpecifically('publish', topic, qos) &&
    access.mayPerform('publish', asOrdinary(topic), qos, isGranted)
  )
}

function mayBindKey({ access }: ClientScope, key: string): boolean {
  const filter = coveringFilter(key)
  const isGranted = access.grants?.allowsTopicKey('read', key) === true
  if (access.mayPerform('subscribe', filter, IMPLIED_QOS, isGranted)) return true
  if (!key.startsWith('$') || access.deniesSpecifically('subscribe', filter, IMPLIED_QOS)) return false
  return access.mayPerform('subscribe', asOrdinary(filter), IMPLIED_QOS, isGranted)
}

/** The first routing key of the message to whose topic the client may not publish. */
export function deniedKeyOf(scope: ClientScope, message: AmqpMessage): string | undefined {
  const qos = qosOf(peekDeliveryMode(message.properties))
  return routingKeysOf(message).find((key) => !mayPublishKey(scope, key, qos))
}

/** Adding or removing a binding needs the same permission as a subscription. Throws ACCESS_REFUSED. */
export function authorizeTopicBinding(client: TopicClient, { vhost, source, routingKey }: BindingDeclaration): void {
  if (source === TOPIC_EXCHANGE && vhost === TOPIC_VHOST && !mayBindKey(client.scope, routingKey))
    throw client.topicRefusal('read', source, routingKey)
}

/** The routing key of a message in a queue that a policy may give a dead-letter exchange later. The qualifier is the QoS. */
const FUTURE_KEY: ResourceKind<'publish'> = {
  decide: (access, _action, key, qos) => mayPublishKey({ access }, key, Number(qos)),
  isPrecaution: true,
}

/** Marks a message that one of its targets may route again, if the client may not send it to amq.topic that way. */
export function withTopicDenials(scope: ClientScope, vhost: string, message: AmqpMessage, targets: readonly Target[]): AmqpMessage {
  if (vhost !== TOPIC_VHOST) return message
  let topicDenials = 0
  let keepsKeys = false
  let isQueued = false
  for (const target of targets) {
    const deadLetter = target.kind === 'queue' ? target.deadLetter : undefined
    isQueued ||= target.kind === 'queue' && target.type !== 'stream'
    if (deadLetter?.routingKey === undefined) keepsKeys ||= (target.kind === 'queue' ? deadLetter : target.due) !== undefined
    else if (!mayUseDeadLetterKey(scope, deadLetter.routingKey, deadLetter.isKeyBorrowed)) topicDenials |= TOPIC_DENIAL.deadLetterKey
  }
  if (keepsKeys || (isQueued && message.extraKeys !== undefined)) {
    if (deniedKeyOf(scope, message) !== undefined) topicDenials |= TOPIC_DENIAL.ownKeys
  } else if (
    isQueued &&
    !scope.may('publish', FUTURE_KEY, message.routingKey, qosOf(peekDeliveryMode(message.properties)) === 0 ? '0' : '1')
  )
    topicDenials |= TOPIC_DENIAL.ownKeys
  return topicDenials === 0 ? message : { ...message, topicDenials }
}

const mayUseDeadLetterKey = (scope: ClientScope, key: string, isBorrowed: boolean): boolean =>
  isBorrowed ? mayPublishKey(scope, key) : scope.may('publish', CONNECTED_KEY, key)

/** If a queued message came from a topic that the client is denied to read, directly or before it was dead-lettered, returns that key. */
export function unreadableKeyOf(scope: ClientScope, vhost: string, headers: Buffer, payload: Buffer): string | undefined {
  const isOfTopic = isRecordOf(TOPIC_EXCHANGE, headers)
  if (!(isOfTopic || isDeadLetterRecord(headers)) || vhost !== TOPIC_VHOST) return undefined
  const message = decodeMessage(headers, payload)
  const { access } = scope
  // If the client could not have bound the key itself, someone else has given it these copies.
  const mayBind = (key: string): boolean =>
    access.mayPerform('subscribe', key, IMPLIED_QOS, access.grants?.allowsTopicKey('read', key) === true)
  const mayReadCopy = (key: string): boolean => access.mayReadCopy(key, toTopicMessage(message, 0).headers, IMPLIED_QOS, !mayBind(key))
  const mayRead = (key: string): boolean => scope.may('subscribe', CONNECTED_KEY, key) && (!isCopyTopic(key) || mayReadCopy(key))
  // With CC or BCC, the publisher has addressed the readers of each key.
  const passages = [...(isOfTopic ? [routingKeysOf(message)] : []), ...earlierKeysOf(message, TOPIC_EXCHANGE)]
  return passages.find((keys) => !keys.some(mayRead))?.[0]
}
