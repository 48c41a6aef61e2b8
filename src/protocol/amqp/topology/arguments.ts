// SPDX-License-Identifier: Apache-2.0
// What the validated arguments of queues, exchanges and bindings mean.
import type { QueueSettings } from '#contract/client/queue-client'
import { type FieldTable, integerOf, stringOf } from '../codec/field-table.ts'
import { PROTOCOL_NAME } from '../context.ts'
import {
  DELAYED_EXCHANGE_TYPE,
  type DeadLetterSettings,
  type Declaration,
  type ExchangeDeclaration,
  QUEUE_TYPES,
  type QueueType,
  ROUTING_TYPES,
  type RoutingType,
} from './model.ts'

export const QUORUM_DELIVERY_LIMIT = 20

export const effectiveArguments = ({ arguments: own, policy }: Declaration): FieldTable =>
  policy === undefined ? own : new Map([...own, ...policy])

export function queueTypeOf(table: FieldTable): QueueType {
  const name = stringOf(table.get('x-queue-type'))
  return QUEUE_TYPES.find((type) => type === name) ?? 'classic'
}

/** Undefined for an unknown type. */
export function routingTypeOf(declaration: ExchangeDeclaration): RoutingType | undefined {
  const name = declaration.type === DELAYED_EXCHANGE_TYPE ? stringOf(declaration.arguments.get('x-delayed-type')) : declaration.type
  return ROUTING_TYPES.find((type) => type === name)
}

export function deadLetterSettingsOf(table: FieldTable): DeadLetterSettings | undefined {
  const exchange = stringOf(table.get('x-dead-letter-exchange'))
  if (exchange === undefined) return undefined
  const overflow = stringOf(table.get('x-overflow'))
  return {
    exchange,
    routingKey: stringOf(table.get('x-dead-letter-routing-key')),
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
  const deliveryLimit = queueTypeOf(table) === 'quorum' ? (integer('x-delivery-limit') ?? QUORUM_DELIVERY_LIMIT) : -1
  return {
    owner: PROTOCOL_NAME,
    priorityMax: integer('x-max-priority'),
    messageTtlMs: integer('x-message-ttl'),
    lengthMax: integer('x-max-length'),
    bytesMax: integer('x-max-length-bytes'),
    overflow: stringOf(table.get('x-overflow'))?.startsWith('reject-publish') ? 'reject' : 'dropHead',
    failuresMax: deliveryLimit < 0 ? undefined : deliveryLimit,
    hasDeadLetters: table.has('x-dead-letter-exchange'),
    hasSingleActiveConsumer: table.get('x-single-active-consumer')?.value === true,
    isAutoDelete: declaration.isAutoDelete,
    idleMsMax: integer('x-expires'),
  }
}
