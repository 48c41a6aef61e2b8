// SPDX-License-Identifier: Apache-2.0
// Resolves and authorizes topic names, and builds their routes. A RocketMQ topic is the stored topic of the same name, unless
// a view maps the name to a filter.

import { ROCKETMQ_TOPIC_NAME } from '#base/config/section/rocketmq-schema'
import { hasWildcard } from '#base/topic-filter'
import { type ClientScope, IMPLIED_QOS, type ResourceKind } from '#broker'
import type { MessageQueue, Resource } from '#contract/proto/generated/rocketmq'
import type { RocketmqContext } from './context.ts'
import { StatusError } from './status.ts'
import { MESSAGE_TYPE, PERMISSION_READ_WRITE } from './wire.ts'

export interface Topic {
  /** The name that RocketMQ clients use. */
  readonly name: string
  /** The stored topics behind the name. */
  readonly filter: string
}

export type TopicContext = Pick<RocketmqContext, 'shared'>

type Action = 'publish' | 'subscribe'

/** A topic, or a group by its name in ACL rules. */
export const RESOURCE: ResourceKind<Action> = {
  decide: (access, action, name) =>
    action === 'publish' ? access.mayPublish(name, IMPLIED_QOS, false) : access.maySubscribe(name, IMPLIED_QOS),
}

export const maySubscribe = (scope: ClientScope, name: string): boolean => scope.may('subscribe', RESOURCE, name)

export function requirePermission(scope: ClientScope, action: Action, name: string): void {
  if (scope.may(action, RESOURCE, name)) return
  scope.countDenial(action)
  throw new StatusError('FORBIDDEN', `the ACL denies ${action === 'publish' ? 'publishing' : 'subscribing'} to '${name}'`)
}

export const filterOf = ({ shared }: TopicContext, name: string): string => shared.messaging.views.find('rocketmq', name)?.filter ?? name

export function resolveTopic(context: TopicContext, name: string): Topic {
  if (!ROCKETMQ_TOPIC_NAME.pattern.test(name))
    throw new StatusError(
      'ILLEGAL_TOPIC',
      `a topic name has ${ROCKETMQ_TOPIC_NAME.expected}; name other topics with robustmq ctl rocketmq-topics or in [[rocketmq.topic]]`,
    )
  return { name, filter: filterOf(context, name) }
}

export function readableTopic(context: TopicContext, scope: ClientScope, { name }: Resource): Topic {
  const topic = resolveTopic(context, name)
  requirePermission(scope, 'subscribe', topic.filter)
  return topic
}

/** The result's filter is a single topic. */
export function writableTopic(context: TopicContext, scope: ClientScope, { name }: Resource): Topic {
  const topic = resolveTopic(context, name)
  const { filter } = topic
  if (hasWildcard(filter)) throw new StatusError('FORBIDDEN', `'${name}' is read-only, because its filter has wildcards`)
  requirePermission(scope, 'publish', filter)
  return topic
}

/** A topic's only message queue. Every broker serves every topic, so the route is the access point that the client used (D-1501). */
export function messageQueueOf(topic: Resource, endpoints: Buffer): MessageQueue {
  if (endpoints.length === 0) throw new StatusError('ILLEGAL_ACCESS_POINT', 'the request names no endpoints')
  const { normal, fifo, delay, transaction } = MESSAGE_TYPE
  const broker = { name: 'robustmq', id: 0, endpoints }
  return { topic, id: 0, permission: PERMISSION_READ_WRITE, broker, acceptMessageTypes: [normal, fifo, delay, transaction] }
}
