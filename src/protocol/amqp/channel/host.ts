// SPDX-License-Identifier: Apache-2.0
// What a channel needs from its connection and from the node.

import type { Counter } from '#base/port/metrics'
import type { ClientScope, Flushable } from '#broker'
import type { AmqpError } from '../codec/amqp-error.ts'
import type { FrameWriter } from '../codec/frame-writer.ts'
import type { Method } from '../codec/methods.ts'
import type { AmqpContext } from '../context.ts'
import type { DirectReplies } from '../reply/direct-replies.ts'
import type { Router } from '../routing/router.ts'
import type { Streams } from '../stream/streams.ts'
import type { TopicSpace } from '../topic/topic-space.ts'
import type { ConnectionId } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'
import type { Authorizer } from './authorizer.ts'

export interface ChannelMetrics {
  readonly received: Counter
  readonly unroutable: Counter
  readonly rejected: Counter
  readonly sent: Counter
  readonly redelivered: Counter
}

/** Shared by all channels of the node. */
export interface ChannelDeps extends AmqpContext {
  readonly topology: Topology
  readonly router: Router
  readonly topicSpace: TopicSpace
  readonly streams: Streams
  readonly replies: DirectReplies
  readonly metrics: ChannelMetrics
}

/** What the client has said about itself in connection.start-ok. */
export interface ClientTraits {
  readonly acceptsCancel: boolean
  /** Unless the server's product is RabbitMQ, the client expects a basic.qos without `global` to limit the channel. */
  readonly assumesChannelPrefetch: boolean
}

export interface ChannelOutput {
  readonly frames: FrameWriter
  /** Consumers must pause. */
  readonly congested: boolean
  /** Pauses the consumers until the tenant's delivery rate allows more. */
  throttle(scope: Pick<ClientScope, 'deliveriesResumed'>): void
  /** So many replies are unread that no further request may run. */
  readonly isFull: boolean
  send(channel: number, method: Method): void
  /** The properties extend from `start` to the end of their buffer. Headers that do not fit into one frame are omitted (D-1912). */
  sendContent(channel: number, properties: Buffer, start: number, body: Buffer): void
  /** Accounts for a reply that was written directly to `frames`. */
  countReply(bytes: number): void
  /** Lets `source` add frames just before the next socket write. */
  beforeFlush(source: Flushable): void
}

/** Channels keep these totals, from which the connection decides whether to read on. */
export interface ChannelInput {
  /** Requests that wait for their turn. */
  backlogBytes: number
  /** The announced sizes of incomplete messages, and open transactions. */
  incompleteBytes: number
  /** Messages that are being stored. */
  inFlight: number
  /** If this returns false, the channels are resumed when publishing may continue. */
  admitPublish(): boolean
  /** A message has left the connection. Its reservation goes to the waiting connections, rather than to this one's next message. */
  onPublished(bodyBytes: number): void
  /** Applies totals that have changed since the last chunk. */
  update(): void
}

export interface ChannelHost {
  readonly deps: ChannelDeps
  readonly id: ConnectionId
  readonly vhost: string
  readonly client: ClientTraits
  readonly authorizer: Authorizer
  readonly input: ChannelInput
  readonly output: ChannelOutput
  consumerCount: number
  /** The connection is ending without the client's request, so the client may be declaring its objects again on another one. */
  readonly isLost: boolean
  /** Closes the connection. Accepts anything that was thrown. */
  fail(error: unknown, methodId: number): void
  /** `what` is a constant message. */
  logRefusal(what: string, error?: AmqpError): void
  /** The channel's number is free again. */
  removeChannel(number: number): void
}

/** Charged for each buffered request in addition to its bytes. */
export const REQUEST_OVERHEAD_BYTES = 512
