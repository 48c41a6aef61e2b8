// SPDX-License-Identifier: Apache-2.0
// Exchanges, queues and bindings. Each is one object for as long as it exists, so it can serve as a map key.
import type { QueueId } from '#contract/client/queue-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { FieldTable } from '../codec/field-table.ts'

export const CONSISTENT_HASH_TYPE = 'x-consistent-hash'
export const ROUTING_TYPES = ['direct', 'fanout', 'topic', 'headers', CONSISTENT_HASH_TYPE] as const
export type RoutingType = (typeof ROUTING_TYPES)[number]
export const DELAYED_EXCHANGE_TYPE = 'x-delayed-message'

/** The values of a consistent-hash exchange's argument hash-property, and the message properties that they name. */
export const HASH_PROPERTIES: ReadonlyMap<string, 'correlationId' | 'messageId' | 'timestamp'> = new Map([
  ['correlation_id', 'correlationId'],
  ['message_id', 'messageId'],
  ['timestamp', 'timestamp'],
] as const)

export const QUEUE_TYPES = ['classic', 'quorum', 'stream'] as const
export type QueueType = (typeof QUEUE_TYPES)[number]

/** Identifies a connection within this process. Callers without a connection, such as the admin API, may access exclusive queues. */
export type ConnectionId = number

export interface ExclusiveOwner extends BrokerIdentity {
  readonly connection: ConnectionId
}

export interface Declaration {
  readonly vhost: string
  readonly name: string
  readonly isDurable: boolean
  readonly isAutoDelete: boolean
  readonly arguments: FieldTable
  /** Further arguments, from an imported RabbitMQ policy. They override `arguments`, and a redeclaration need not repeat them. */
  readonly policy?: FieldTable | undefined
}

export interface ExchangeDeclaration extends Declaration {
  readonly type: string
  readonly isInternal: boolean
}

export interface QueueDeclaration extends Declaration {
  readonly isExclusive: boolean
  /** The client that declared the queue may not publish to the topic of its dead-letter routing key. */
  readonly isDeadLetterKeyDenied?: boolean | undefined
}

export interface BindingDeclaration {
  readonly vhost: string
  readonly source: string
  readonly destinationKind: 'queue' | 'exchange'
  readonly destination: string
  readonly routingKey: string
  readonly arguments: FieldTable
}

export interface Exchange extends ExchangeDeclaration {
  readonly kind: 'exchange'
  /** Distinguishes exchanges that had the same name. 0 for predeclared exchanges, which are not stored. */
  readonly uid: number
  /** Differs from `type` for a delayed exchange. */
  readonly routingType: RoutingType
  readonly alternateExchange: string | undefined
}

export interface DeadLetterSettings {
  readonly exchange: string
  readonly routingKey: string | undefined
  /** x-dead-letter-strategy is at-least-once: a dead letter waits while it has no route or a target is full. */
  readonly isAtLeastOnce: boolean
  /** x-overflow is reject-publish-dlx. */
  readonly includesRefused: boolean
}

export interface Queue extends QueueDeclaration {
  readonly kind: 'queue'
  /** Distinguishes queues that had the same name. */
  readonly uid: number
  /** Where the messages are stored. */
  readonly id: QueueId
  readonly type: QueueType
  readonly owner: ExclusiveOwner | undefined
  readonly deadLetter: DeadLetterSettings | undefined
}

export interface Binding {
  readonly kind: 'binding'
  /** The key of the binding's row. */
  readonly key: string
  readonly source: Exchange
  readonly destination: Queue | Exchange
  readonly routingKey: string
  readonly arguments: FieldTable
  /** The metadata revision that created the binding. Unique, and equal on all nodes. */
  readonly revision: number
}

export type TopologyObject = Exchange | Queue | Binding

/** Called synchronously on every node. A binding is added after its two ends, and removed before them. */
export interface TopologyListener {
  onAdded(object: TopologyObject): void
  onRemoved(object: TopologyObject): void
}
