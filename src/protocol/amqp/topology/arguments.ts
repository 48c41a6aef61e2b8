// SPDX-License-Identifier: Apache-2.0
// What the validated arguments of queues, exchanges and bindings mean.
import type { QueueSettings } from '#contract/client/queue-client'
import { type FieldTable, integerOf, stringField, stringOf } from '../codec/field-table.ts'
import { PROTOCOL_NAME } from '../context.ts'
import {
  DELAYED_EXCHANGE_TYPE,
  type DeadLetterSettings,
  type Declaration,
  type ExchangeDeclaration,
  QUEUE_TYPES,
  type Queue,
  type QueueDeclaration,
  type QueueType,
  ROUTING_TYPES,
  type RoutingType,
} from './model.ts'

export const QUORUM_DELIVERY_LIMIT = 20
const QUORUM_HIGH_PRIORITY_MIN = 5

/** With the current policies, for a queue or exchange of the catalog. */
export const effectiveArguments = ({ arguments: own, policy }: Pick<Declaration, 'arguments' | 'policy'>): FieldTable =>
  policy === undefined ? own : new Map([...own, ...policy])

/** A value that is no integer is ignored, as in RabbitMQ. */
export const consumerTimeoutOf = (table: FieldTable): number | undefined => integerOf(table.get('x-consumer-timeout'))

export function queueTypeOf(table: FieldTable): QueueType {
  const name = stringOf(table.get('x-queue-type'))
  return QUEUE_TYPES.find((type) => type === name) ?? 'classic'
}

/** Gives a declaration without a type the default of its virtual host, unless only a classic queue can have its properties. */
export function withDefaultType(declaration: QueueDeclaration, type: QueueType = 'classic'): QueueDeclaration {
  const { arguments: table, isDurable, isExclusive, isAutoDelete } = declaration
  if (type === 'classic' || table.has('x-queue-type') || !isDurable || isExclusive || isAutoDelete) return declaration
  return { ...declaration, arguments: new Map(table).set('x-queue-type', stringField(type)) }
}

/** Undefined for an unknown type. */
export function routingTypeOf(declaration: ExchangeDeclaration): RoutingType | undefined {
  const name = declaration.type === DELAYED_EXCHANGE_TYPE ? stringOf(declaration.arguments.get('x-delayed-type')) : declaration.type
  return ROUTING_TYPES.find((type) => type === name)
}

/** `isOwnKeyDenied`: see `QueueDeclaration.isDeadLetterKeyDenied`. */
export function deadLetterSettingsOf(
  queue: Pick<Queue, 'arguments' | 'policy' | 'applied'>,
  isOwnKeyDenied: boolean,
): DeadLetterSettings | undefined {
  const table = effectiveArguments(queue)
  const exchange = stringOf(table.get('x-dead-letter-exchange'))
  if (exchange === undefined) return undefined
  const overflow = stringOf(table.get('x-overflow'))
  const { arguments: own, applied } = queue
  const hasPolicyKey = !own.has('x-dead-letter-routing-key') && applied?.policy?.table.has('dead-letter-routing-key') === true
  return {
    exchange,
    routingKey: stringOf(table.get('x-dead-letter-routing-key')),
    isKeyDenied: hasPolicyKey ? applied?.policy?.isDeadLetterKeyDenied === true : isOwnKeyDenied,
    isKeyBorrowed: hasPolicyKey && own.has('x-dead-letter-exchange'),
    isAtLeastOnce: stringOf(table.get('x-dead-letter-strategy')) === 'at-least-once',
    includesRefused: overflow === 'reject-publish-dlx',
  }
}

export function queueSettingsOf(declaration: Declaration): QueueSettings {
  const table = effectiveArguments(declaration)
  const integer = (name: string): number | undefined => {
    const value = integerOf(table.get(name))
    return value && Math.min(value, Number.MAX_SAFE_INTEGER)
  }
  const isQuorum = queueTypeOf(table) === 'quorum'
  const hasSingleActiveConsumer = table.get('x-single-active-consumer')?.value === true
  const deliveryLimit = isQuorum ? (integer('x-delivery-limit') ?? QUORUM_DELIVERY_LIMIT) : -1
  return {
    owner: PROTOCOL_NAME,
    priorityMax: integer('x-max-priority'),
    highPriorityMin: isQuorum ? QUORUM_HIGH_PRIORITY_MIN : undefined,
    messageTtlMs: integer('x-message-ttl'),
    lengthMax: integer('x-max-length'),
    bytesMax: integer('x-max-length-bytes'),
    overflow: stringOf(table.get('x-overflow'))?.startsWith('reject-publish') ? 'reject' : 'dropHead',
    failuresMax: deliveryLimit < 0 ? undefined : deliveryLimit,
    hasDeadLetters: table.has('x-dead-letter-exchange'),
    hasSingleActiveConsumer,
    keepsActiveConsumer: (hasSingleActiveConsumer && !isQuorum) || undefined,
    isAutoDelete: declaration.isAutoDelete,
    idleMsMax: integer('x-expires'),
  }
}
