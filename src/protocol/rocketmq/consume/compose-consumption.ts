// SPDX-License-Identifier: Apache-2.0
// Builds the methods of consumers, and answers their settings.

import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import {
  QueryAssignmentRequest,
  QueryAssignmentResponse,
  ReceiveMessageRequest,
  ReceiveMessageResponse,
  type Settings,
} from '#contract/proto/generated/rocketmq'
import { PullScheduler } from '#messaging'
import type { RocketmqContext } from '../context.ts'
import type { Groups } from '../group/compose-groups.ts'
import { RETRY_MULTIPLIER } from '../group/group.ts'
import { messageBytesOf } from '../message.ts'
import { type Caller, type ConsumerSettings, type Method, streaming, unary } from '../method.ts'
import { CODE, OK, StatusError } from '../status.ts'
import { messageQueueOf, readableTopic } from '../topic.ts'
import type { TopicWriter } from '../topic-writer.ts'
import { CLIENT_TYPE, timeOf } from '../wire.ts'
import type { ConsumerDeps } from './consumer-deps.ts'
import { ConsumerMetrics } from './consumer-metrics.ts'
import { DeadLetters } from './dead-letters.ts'
import { LongPoll } from './long-poll.ts'
import { groupOf, subscriptionOf, tagsOf } from './request.ts'
import { settleMethods } from './settle.ts'

export interface Consumption {
  readonly components: readonly Component[]
  readonly methods: readonly Method[]
  readonly settings: ConsumerSettings
}

const CONCURRENT_READS_MAX = 32
const PUSH_BATCH_SIZE = 32
/** Short, because a push consumer waits for its polls when it shuts down. */
const PUSH_POLL_MS = 5000

export function composeConsumption(context: RocketmqContext, writer: TopicWriter, groups: Groups): Consumption {
  const metrics = new ConsumerMetrics(context, groups)
  const deps: ConsumerDeps = {
    ...context,
    ...groups,
    metrics,
    deadLetters: new DeadLetters(context, writer, metrics.deadLetters),
    reads: new Semaphore(CONCURRENT_READS_MAX),
    largeResponses: new LoopShare(context.ports.clock, 0),
    pulls: new PullScheduler(context.ports),
  }
  const methods = [
    // All consumers share the topic's only queue, so there is no rebalancing.
    unary('QueryAssignment', QueryAssignmentRequest, QueryAssignmentResponse, async (request, caller) => {
      subscriptionOf(context, caller, request)
      return { status: OK, assignments: [{ messageQueue: messageQueueOf(request.topic, request.endpoints) }] }
    }),
    streaming('ReceiveMessage', ReceiveMessageRequest, ReceiveMessageResponse, async (request, caller) => {
      const { scope } = caller
      const poll = new LongPoll(deps, request, caller)
      groups.members.noteSubscription(
        request.group.name,
        caller.clientId,
        request.messageQueue.topic.name,
        request.filterExpression.expression,
      )
      const messages = await poll.run().catch(refuseAtLimit)
      if (messages.length === 0) return [{ status: { code: CODE.MESSAGE_NOT_FOUND, message: 'no new message' } }]
      metrics.delivered.add(messages.length)
      for (const message of messages) scope.sent(1, message.body?.length ?? 0, messageBytesOf(message))
      return [{ status: OK }, ...messages.map((message) => ({ message })), { deliveryTimestamp: timeOf(context.ports.clock.realtime()) }]
    }),
    ...settleMethods(deps),
  ]
  return { components: [metrics, deps.pulls], methods, settings: (settings, caller) => answerSettings(deps, settings, caller) }
}

async function answerSettings(
  { shared, store, members }: ConsumerDeps,
  { clientType, subscription }: Settings,
  caller: Caller,
): ReturnType<ConsumerSettings> {
  if (subscription === undefined) throw new StatusError('BAD_REQUEST', "a consumer's settings need a subscription")
  const group = groupOf(caller, subscription.group)
  const topics = subscription.subscriptions.map(({ topic }) => readableTopic({ shared }, caller.scope, topic))
  for (const { expression } of subscription.subscriptions) tagsOf(expression)
  members.join(group, clientType === CLIENT_TYPE.pushConsumer ? 'push' : 'simple', caller)
  const member = members.find(group, caller.clientId)
  member?.tagFilters.clear()
  for (const name of member?.tagClaims.keys() ?? []) if (!topics.some((topic) => topic.name === name)) member?.tagClaims.delete(name)
  for (const { topic, expression } of subscription.subscriptions)
    members.noteSubscription(group, caller.clientId, topic.name, expression.expression)
  // If the metadata is unavailable, the first poll subscribes.
  for (const topic of topics) await store.subscribe({ group, topic }).catch(refuseAtLimit).catch(ignoreFailure)
  const { attemptsMax, retryDelayMs, retryDelayMsMax } = store.get(group)
  const exponentialBackoff = { initial: timeOf(retryDelayMs), max: timeOf(retryDelayMsMax), multiplier: RETRY_MULTIPLIER }
  return {
    clientType,
    backoffPolicy: { maxAttempts: attemptsMax, exponentialBackoff },
    // The queue orders each message group, so clients may process a response concurrently (D-1521).
    subscription: { ...subscription, fifo: false, receiveBatchSize: PUSH_BATCH_SIZE, longPollingTimeout: timeOf(PUSH_POLL_MS) },
  }
}

/** Not TOO_MANY_REQUESTS, which clients retry within milliseconds. */
function refuseAtLimit(error: unknown): never {
  throw isPlatformError(error, ERROR_CODES.quotaExceeded) ? new StatusError('FORBIDDEN', error.message) : error
}
