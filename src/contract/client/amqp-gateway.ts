// SPDX-License-Identifier: Apache-2.0
// What a source connector needs from the AMQP protocol: a consumer of another server's queue, and a way into the local queues. Properties
// pass from one to the other as the bytes of their content header, so no field changes its type or value (D-1940).
import type { SocketAddress } from '#base/port/source-client'
import type { MessageProperties } from './message-client.ts'

export interface RemoteQueue {
  readonly address: SocketAddress
  readonly vhost: string
  readonly queue: string
  /** Undefined to log in by client certificate. */
  readonly login: { readonly username: string; readonly password: string } | undefined
  /** Shown by the remote server. */
  readonly connectionName: string
  readonly prefetch: number
}

export interface RemoteMessage {
  readonly deliveryTag: number
  readonly exchange: string
  readonly routingKey: string
  readonly properties: Buffer
  readonly body: Buffer
  /** Why this cluster cannot represent the message, such as its size. Its content is then incomplete. */
  readonly defect: string | undefined
  /** The remote queue counts the message's deliveries, and may discard it after too many. */
  readonly isCounted: boolean
}

/** Why messages cannot pass: 'blocked' needs an operator, 'retry' is transient. */
export interface Obstacle {
  readonly kind: 'blocked' | 'retry'
  readonly reason: string
}

export interface RemoteListener {
  onConsuming(): void
  onMessage(message: RemoteMessage): void
  /** The number of ready messages in the remote queue, about once a second. */
  onDepth(messages: number): void
  /** The last call. The server requeues the unacknowledged messages. */
  onEnd(cause: Obstacle): void
}

export interface RemoteConsumer {
  ack(message: RemoteMessage): void
  /** Ends the connection once the server has processed the acknowledgements. */
  close(): void
}

export interface LocalAddress {
  readonly vhost: string
  /** A queue's messages keep their exchange and routing key. */
  readonly kind: 'queue' | 'exchange'
  readonly name: string
  /** Replaces the routing key of an exchange's messages. */
  readonly routingKey: string | undefined
}

export interface StoreResult {
  readonly stored: readonly RemoteMessage[]
  /** The messages that were passed over, with the reason. They may be offered again. */
  readonly refused: ReadonlyMap<RemoteMessage, string>
  /** What stopped the remaining messages. */
  readonly obstacle: Obstacle | undefined
}

/** Takes one call at a time. */
export interface LocalTarget {
  /** What would now keep out `message`, or without it every message. */
  check(message: RemoteMessage | undefined): Promise<Obstacle | undefined>
  /** Stores the messages in order, without making a queue drop any. `source` is their queue, if that is a local one. */
  store(messages: readonly RemoteMessage[], source?: RemoteQueue): Promise<StoreResult>
}

export interface TopicForm {
  readonly topic: string
  readonly properties: MessageProperties
  readonly expirySeconds: number | undefined
}

export interface AmqpGateway {
  /** The listener is never called before this returns. */
  consume(queue: RemoteQueue, listener: RemoteListener): RemoteConsumer
  openTarget(address: LocalAddress): LocalTarget
  /** Converts a message without a defect as if it were published to amq.topic. */
  topicFormOf(message: RemoteMessage): TopicForm
}
