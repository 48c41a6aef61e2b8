// SPDX-License-Identifier: Apache-2.0
// Exchanges, queues and bindings. Each is one object for as long as it exists, so it can serve as a map key.
import type { QueueId } from '#contract/client/queue-client'
import type { BrokerIdentity } from '#contract/record/session'
import { QUEUE_STORAGES, QUEUE_TYPES } from '#contract/resource/amqp-fields'
import type { FieldTable } from '../codec/field-table.ts'
import type { AppliedPolicies } from './policy-model.ts'

export const DEFAULT_VHOST = '/'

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

export { QUEUE_STORAGES, QUEUE_TYPES }
export type QueueType = (typeof QUEUE_TYPES)[number]
export type QueueStorage = (typeof QUEUE_STORAGES)[number]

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
  /** Further arguments, from policies. They override `arguments`, and a redeclaration need not repeat them. */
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

/** These properties, `policy` and what follows from it change with the policies. */
interface Governed {
  readonly applied: AppliedPolicies | undefined
  /** Stored arguments that came from the policies of an imported file. Each holds until a policy sets its key. */
  readonly fixedPolicy: FieldTable | undefined
}

export interface Exchange extends ExchangeDeclaration, Governed {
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
  /** The user who set `routingKey` lacks permission to publish to that key's topic. */
  readonly isKeyDenied: boolean
  /** A policy chose the key, but the queue's client the exchange. The policy's author has therefore not opened a way to a topic. */
  readonly isKeyBorrowed: boolean
  /** x-dead-letter-strategy is at-least-once: a dead letter waits while it has no route or a target is full. */
  readonly isAtLeastOnce: boolean
  /** x-overflow is reject-publish-dlx. */
  readonly includesRefused: boolean
}

export interface Queue extends Omit<QueueDeclaration, 'isDeadLetterKeyDenied'>, Governed {
  readonly kind: 'queue'
  /** Distinguishes queues that had the same name. */
  readonly uid: number
  /** Where the messages are stored. Changes when a memory queue gets a new home. */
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
