// SPDX-License-Identifier: Apache-2.0
// Where a routed message can go, and how the router is extended with destinations other than queues.

import type { EnqueueListener, EnqueueOutcome, NewQueueMessage } from '#contract/client/queue-client'
import type { PublishOwner } from '#messaging'
import type { AmqpMessage } from '../message.ts'
import type { Exchange, Queue } from '../topology/model.ts'

export interface Destination {
  readonly kind: 'destination'
  /** Set if the destination will refuse the message that was routed to it, with the reason for its publisher. */
  readonly refusal?: string
  /** Set if the destination will fail for a reason that passes, so that the message should be sent again. */
  readonly obstacle?: string
  /** Set if the message will be routed again later: returns the exchange, and the message as it will be then. */
  readonly due?: () => readonly [Exchange, AmqpMessage]
  /**
   * `record` is the stored form of `message`. The buffers of both are valid only during the call. The listener is called once, and
   * never inside the call. Must not throw.
   */
  deliver(message: AmqpMessage, record: NewQueueMessage, listener: EnqueueListener, tag: number): void
}

export type Target = Queue | Destination

/** Asked at each exchange that a message reaches. A result takes the place of the exchange's bindings. */
export type ExchangeGate = (exchange: Exchange, message: AmqpMessage) => Destination | undefined

export type DeferredKind = 'dead-letter' | 'due'

export interface RouterExtensions {
  /** The gate for dead letters and due messages, whose publisher has been answered long ago. Only a dead letter can be held. */
  deferredGate?(exchange: Exchange, message: AmqpMessage, kind: DeferredKind): Destination | undefined
  /** A destination that takes the message instead of the exchange's bindings, as for a message with a delay. */
  divert?(exchange: Exchange, message: AmqpMessage): Destination | undefined
  /** Resolves a routing key of the default exchange that names no queue. */
  address?(vhost: string, routingKey: string): Destination | undefined
  stream?(queue: Queue): Destination
  /** Dead-letters a message that a full reject-publish-dlx queue has refused. `sender` is the listener of that delivery. */
  refused?(queue: Queue, message: AmqpMessage, sender: EnqueueListener): Promise<EnqueueOutcome>
}

/** Stores nothing, and answers with `outcome`. */
export const discarding = (outcome: EnqueueOutcome): Destination => ({
  kind: 'destination',
  deliver: (_message, _record, listener, tag) => queueMicrotask(() => listener.onEnqueued(tag, outcome)),
})

/** For destinations that store a message through the messaging layer. */
export const publishOwnerOf = (listener: EnqueueListener): PublishOwner => ({
  published: (tag, { kind }) => listener.onEnqueued(tag, kind === 'appended' ? 'stored' : 'failed'),
})
