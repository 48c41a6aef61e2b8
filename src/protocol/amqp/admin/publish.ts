// SPDX-License-Identifier: Apache-2.0
// Publishes one message that came over HTTP. It passes the same checks and routing as the message of a channel.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { EnqueueOutcome } from '#contract/client/queue-client'
import { RequestProblem } from '#contract/http/route'
import type { Authorizer } from '../channel/authorizer.ts'
import { FRAME_BYTES_MAX, FRAME_OVERHEAD_BYTES, PROPERTIES_OFFSET } from '../codec/frame.ts'
import { encodeProperties, type Properties, peekExpirationMs, peekUserId } from '../codec/properties.ts'
import { oversizeOf } from '../context.ts'
import type { AmqpMessage } from '../message.ts'
import { withReplyAddress } from '../reply/direct-replies.ts'
import type { Target } from '../routing/destination.ts'
import { withExtraKeys } from '../routing/extra-keys.ts'
import { withTopicDenials } from '../topic/topic-permissions.ts'
import type { Queue } from '../topology/model.ts'
import type { AdminDeps } from './common-admin.ts'

export interface PublishOptions {
  /** Undefined for an operator, whose message enters through the scope of HTTP. */
  readonly authorizer?: Authorizer | undefined
  readonly isMandatory?: boolean
  /** The only target, instead of those that the exchange selects. */
  readonly queue?: Queue
}

export interface Published {
  /** 'full': a queue refused the message, and others may have it. */
  readonly outcome: 'stored' | 'unroutable' | 'full'
  readonly targets: readonly Target[]
}

const invalid = (field: string, message: string): RequestProblem => new RequestProblem([{ field, message }])

/** Throws RequestProblem, or an AmqpError for properties that a channel would refuse. */
export function createMessage(deps: AdminDeps, exchange: string, routingKey: string, given: Properties, body: Buffer): AmqpMessage {
  if (body.length > deps.config().amqp.messageBytesMax) throw invalid('body.payload', 'the message exceeds amqp.message_bytes_max')
  const oversize = oversizeOf(deps, body.length)
  if (oversize !== undefined) throw invalid('body.payload', oversize)
  const properties = encodeProperties(given)
  if (FRAME_OVERHEAD_BYTES + PROPERTIES_OFFSET + properties.length > FRAME_BYTES_MAX)
    throw invalid('body.headers', 'the headers exceed one frame')
  peekExpirationMs(properties)
  return withExtraKeys({ exchange, routingKey, properties, body })
}

/** Rejects with quotaExceeded where a channel would be blocked. */
export async function publish(deps: AdminDeps, vhost: string, given: AmqpMessage, options: PublishOptions = {}): Promise<Published> {
  const { shared, engine, router, topicSpace } = deps
  const { authorizer, isMandatory = false, queue } = options
  const scope = authorizer?.scope ?? shared.scopes.http
  authorizer?.requirePublish(given.exchange, peekUserId(given.properties))
  const refusal = scope.refusal(engine.queues.isBlocked)
  if (refusal !== undefined) throw new PlatformError(ERROR_CODES.quotaExceeded, `the message was not stored: ${refusal}; try again`)
  const problem = scope.checkSize(given.body.length)
  if (problem !== undefined) throw invalid('body.payload', problem)
  scope.charge(1, given.body.length, given.body.length + given.properties.length)
  const targets = queue !== undefined ? [queue] : topicSpace.targetsOf(authorizer, vhost, given, isMandatory)
  for (const target of targets) if (target.kind === 'destination' && target.refusal !== undefined) throw invalid('body', target.refusal)
  for (const target of targets)
    if (target.kind === 'destination' && target.obstacle !== undefined)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the message was not stored: ${target.obstacle}; try again`)
  if (targets.length === 0) return { outcome: 'unroutable', targets }
  const message = authorizer === undefined ? given : withTopicDenials(scope, vhost, withReplyAddress(given, undefined), targets)
  const outcome = await new Promise<EnqueueOutcome>((resolve) =>
    router.deliver(targets, message, { onEnqueued: (_tag, how) => resolve(how) }, 0),
  )
  if (outcome === 'failed' || outcome === 'lost')
    throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the message may or may not be stored')
  return outcome === 'deleted' ? { outcome: 'unroutable', targets: [] } : { outcome, targets }
}
