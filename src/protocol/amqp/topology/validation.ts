// SPDX-License-Identifier: Apache-2.0
// Checks declarations, and compares them with what exists. The rules, their order and the reply texts are those of RabbitMQ 4.2, because
// clients match on the texts. Arguments that RabbitMQ does not know are stored, but neither checked nor compared.
import { isUtf8 } from '#base/text/utf8'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { areEquivalent, encodeTable, type FieldTable, type FieldValue, integerOf, stringOf } from '../codec/field-table.ts'
import { TTL_MS_MAX } from '../codec/properties.ts'
import { SHORT_STRING_BYTES_MAX } from '../codec/short-string.ts'
import { effectiveArguments, queueTypeOf, routingTypeOf } from './arguments.ts'
import {
  type BindingDeclaration,
  CONSISTENT_HASH_TYPE,
  DELAYED_EXCHANGE_TYPE,
  type Declaration,
  type ExchangeDeclaration,
  HASH_PROPERTIES,
  QUEUE_STORAGES,
  QUEUE_TYPES,
  type QueueDeclaration,
  type QueueType,
} from './model.ts'

export const RESERVED_PREFIX = 'amq.'
const ARGUMENT_BYTES_MAX = 8192
const MATCH_KINDS = ['all', 'any', 'all-with-x', 'any-with-x']

/** RabbitMQ's names of the field types. */
export const TYPE_NAMES: Readonly<Record<FieldValue['type'], string>> = {
  boolean: 'bool',
  int8: 'byte',
  uint8: 'unsignedbyte',
  int16: 'short',
  uint16: 'unsignedshort',
  int32: 'signedint',
  uint32: 'unsignedint',
  int64: 'long',
  float: 'float',
  double: 'double',
  decimal: 'decimal',
  timestamp: 'timestamp',
  string: 'longstr',
  bytes: 'binary',
  array: 'array',
  table: 'table',
  void: 'void',
}

interface Rule {
  /** Ends the sentence "It must be …". */
  readonly expected: string
  /** Why the value is invalid, in RabbitMQ's words. */
  reasonOf(field: FieldValue, table: FieldTable): string | undefined
}

const wrongType = ({ type }: FieldValue): string => `{unacceptable_type,${TYPE_NAMES[type]}}`

const integer = (min: number, max = Number.POSITIVE_INFINITY, tooLarge = 'value_too_large'): Rule => ({
  expected: `a whole number${Number.isFinite(max) ? ` from ${min} to ${max}` : Number.isFinite(min) ? ` of at least ${min}` : ''}`,
  reasonOf: (field) => {
    const value = integerOf(field)
    if (value === undefined) return `"expected integer, got ${TYPE_NAMES[field.type]}"`
    if (value < min) return `{${value === 0 ? 'value_zero' : 'value_negative'},${field.value}}`
    return value > max ? `{${tooLarge},${field.value}}` : undefined
  },
})

const textRule = (expected: string, reasonOf: (value: Buffer, table: FieldTable) => string | undefined): Rule => ({
  expected,
  reasonOf: (field, table) => (field.type === 'string' ? reasonOf(field.value, table) : wrongType(field)),
})

const oneOf = (names: readonly string[], reasonOf: (name: string) => string): Rule =>
  textRule(`one of ${names.join(', ')}`, (value) => (names.includes(String(value)) ? undefined : reasonOf(String(value))))

const unsupported = (what: string) => (name: string) => `"unsupported ${what} '${name}'"`

const SHORT_TEXT = `at most ${SHORT_STRING_BYTES_MAX} bytes of UTF-8`
const shortStringReason = (value: Buffer): string | undefined =>
  value.length <= SHORT_STRING_BYTES_MAX && isUtf8(value) ? undefined : `"expected ${SHORT_TEXT}"`

const DEAD_LETTER_KEY = textRule(
  `a string of ${SHORT_TEXT} that comes with 'x-dead-letter-exchange'`,
  (value, table) => shortStringReason(value) ?? (table.has('x-dead-letter-exchange') ? undefined : 'routing_key_but_no_dlx_defined'),
)
const MAX_AGE = textRule("an interval such as '7D'", (value) =>
  /^0*[1-9]\d*[YMDhms]$/.test(String(value)) ? undefined : 'invalid_max_age',
)
const FLAG: Rule = { expected: 'true or false', reasonOf: (field) => (field.type === 'boolean' ? undefined : wrongType(field)) }

const CLASSIC_AND_QUORUM = ['classic', 'quorum'] as const

/** Each argument, with the queue types that accept it. Those that tune RabbitMQ's storage and placement have no effect. */
const QUEUE_ARGUMENTS: readonly (readonly [name: string, types: readonly QueueType[], rule: Rule])[] = [
  ['x-expires', CLASSIC_AND_QUORUM, integer(1, TTL_MS_MAX)],
  ['x-message-ttl', CLASSIC_AND_QUORUM, integer(0, TTL_MS_MAX)],
  ['x-dead-letter-exchange', CLASSIC_AND_QUORUM, textRule(`a string of ${SHORT_TEXT}`, shortStringReason)],
  ['x-dead-letter-routing-key', CLASSIC_AND_QUORUM, DEAD_LETTER_KEY],
  ['x-dead-letter-strategy', ['quorum'], oneOf(['at-most-once', 'at-least-once'], () => 'invalid_dlx_strategy')],
  ['x-max-length', CLASSIC_AND_QUORUM, integer(0)],
  ['x-max-length-bytes', QUEUE_TYPES, integer(0)],
  ['x-max-in-memory-length', ['quorum'], integer(0)],
  ['x-max-in-memory-bytes', ['quorum'], integer(0)],
  ['x-max-priority', ['classic'], integer(0, 255, 'max_value_exceeded')],
  ['x-overflow', CLASSIC_AND_QUORUM, oneOf(['drop-head', 'reject-publish', 'reject-publish-dlx'], () => 'invalid_overflow')],
  ['x-queue-mode', ['classic'], oneOf(['default', 'lazy'], unsupported('queue mode'))],
  ['x-queue-storage', ['classic'], oneOf(QUEUE_STORAGES, unsupported('queue storage'))],
  ['x-queue-version', ['classic'], integer(1, 2)],
  ['x-single-active-consumer', CLASSIC_AND_QUORUM, FLAG],
  ['x-queue-type', QUEUE_TYPES, oneOf(QUEUE_TYPES, unsupported('queue type'))],
  ['x-quorum-initial-group-size', ['quorum'], integer(1)],
  ['x-delivery-limit', ['quorum'], integer(Number.NEGATIVE_INFINITY)],
  ['x-max-age', ['stream'], MAX_AGE],
  ['x-stream-max-segment-size-bytes', ['stream'], integer(0)],
  ['x-stream-filter-size-bytes', ['stream'], integer(0)],
  ['x-initial-cluster-size', ['stream'], integer(1)],
  ['x-queue-master-locator', ['classic'], { expected: 'any value', reasonOf: () => undefined }],
  [
    'x-queue-leader-locator',
    QUEUE_TYPES,
    oneOf(['client-local', 'balanced', 'random', 'least-leaders'], () => 'invalid_queue_locator_arg'),
  ],
]

export const QUEUE_ARGUMENT_NAMES = [...QUEUE_ARGUMENTS.map(([name]) => name), 'x-consumer-timeout']

const failed = (text: string, plainText?: string): AmqpError => new AmqpError('PRECONDITION_FAILED', text, plainText)

export const notFound = (kind: 'queue' | 'exchange', vhost: string, name: string): AmqpError =>
  new AmqpError('NOT_FOUND', `no ${describeResource(kind, vhost, name)}`)

export const locked = ({ vhost, name }: Declaration): AmqpError =>
  new AmqpError(
    'RESOURCE_LOCKED',
    `cannot obtain exclusive access to locked ${describeResource('queue', vhost, name)}. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.`,
  )

export function checkNotDefaultExchange(name: string): void {
  if (name === '') throw new AmqpError('ACCESS_REFUSED', 'operation not permitted on the default exchange')
}

export function checkNotReserved(kind: 'queue' | 'exchange', name: string): void {
  if (name.startsWith(RESERVED_PREFIX)) throw new AmqpError('ACCESS_REFUSED', `${kind} name '${name}' contains reserved prefix 'amq.*'`)
}

export function checkExchangeType(declaration: ExchangeDeclaration): void {
  if (routingTypeOf(declaration) !== undefined) return
  if (declaration.type === DELAYED_EXCHANGE_TYPE) throw failed("Invalid argument, 'x-delayed-type' must be an existing exchange type")
  throw failed(`unknown exchange type '${declaration.type}'`)
}

/** Checks the declaration of an exchange that does not exist yet. */
export function validateExchange(declaration: ExchangeDeclaration): void {
  checkExchangeType(declaration)
  checkNotDefaultExchange(declaration.name)
  checkNotReserved('exchange', declaration.name)
  checkDeclaration('exchange', declaration, 'alternate-exchange')
  if (routingTypeOf(declaration) === CONSISTENT_HASH_TYPE) checkHashArguments(declaration.arguments)
}

function checkHashArguments(table: FieldTable): void {
  const [header, property] = [table.get('hash-header'), table.get('hash-property')]
  if (header !== undefined && property !== undefined) throw failed('hash-header and hash-property are mutually exclusive')
  if (header !== undefined && header.type !== 'string') throw failed(`invalid type '${TYPE_NAMES[header.type]}' for arg 'hash-header'`)
  if (property !== undefined && !HASH_PROPERTIES.has(stringOf(property) ?? '')) throw failed(`Unsupported property: ${printed(property)}`)
}

function checkWeight(bindingKey: string): void {
  if (!/^[+-]?\d+$/.test(bindingKey)) throw failed(`The binding key must be an integer: <<${bindingKey && `"${bindingKey}"`}>>`)
  if (Number(bindingKey) < 1) throw failed('The binding key must be greater than 0')
}

/** Checks the declaration of a queue that does not exist yet. */
export function validateQueue(declaration: QueueDeclaration, isServerNamed = false): void {
  const { vhost, name, isDurable, isAutoDelete, isExclusive } = declaration
  if (!isServerNamed) checkNotReserved('queue', name)
  checkDeclaration('queue', declaration, 'x-dead-letter-exchange')
  const resource = describeResource('queue', vhost, name)
  const table = effectiveArguments(declaration)
  const type = queueTypeOf(table)
  for (const [argument, types, rule] of QUEUE_ARGUMENTS) {
    const field = table.get(argument)
    if (field === undefined) continue
    if (!types.includes(type))
      throw failed(
        `invalid arg '${argument}' for ${resource} of queue type rabbit_${type}_queue`,
        `'${argument}' needs x-queue-type=${types.join(' or ')}`,
      )
    const reason = rule.reasonOf(field, table)
    if (reason !== undefined) throw failed(`invalid arg '${argument}' for ${resource}: ${reason}`, `'${argument}' must be ${rule.expected}`)
  }
  if (type === 'classic') return
  if (isServerNamed) throw failed(`Cannot declare a server-named queue for type rabbit_${type}_queue`)
  if (isAutoDelete) throw failed(`invalid property 'auto-delete' for ${resource}`, `x-queue-type=${type} rules out auto-delete`)
  if (isExclusive) throw failed(`invalid property 'exclusive-owner' for ${resource}`)
  if (!isDurable) throw failed(`invalid property 'non-durable' for ${resource}`, `x-queue-type=${type} needs a durable queue`)
}

/** Without `source`, checks only what does not depend on the type of the exchange. */
export function validateBinding(declaration: BindingDeclaration, source?: ExchangeDeclaration): void {
  checkNotDefaultExchange(declaration.source)
  if (declaration.destinationKind === 'exchange') checkNotDefaultExchange(declaration.destination)
  checkName('binding key', declaration.routingKey)
  checkSize(declaration.arguments, 'a binding')
  const type = source && routingTypeOf(source)
  if (type === CONSISTENT_HASH_TYPE) checkWeight(declaration.routingKey)
  const match = type === 'headers' ? declaration.arguments.get('x-match') : undefined
  if (match === undefined) return
  if (match.type !== 'string')
    throw failed(`Invalid x-match field type ${TYPE_NAMES[match.type]} (value ${printed(match)}); expected longstr`)
  if (!MATCH_KINDS.includes(match.value.toString()))
    throw failed(`Invalid x-match field value <<"${match.value}">>; expected all, any, all-with-x, or any-with-x`)
}

/** `exchangeArgument` names another exchange. */
function checkDeclaration(kind: 'queue' | 'exchange', declaration: Declaration, exchangeArgument: string): void {
  if (declaration.name === '') throw failed(`the ${kind} name is empty`)
  checkName(`${kind} name`, declaration.name)
  const resource = describeResource(kind, declaration.vhost, declaration.name)
  checkSize(declaration.arguments, resource)
  const field = effectiveArguments(declaration).get(exchangeArgument)
  if (field !== undefined && field.type !== 'string')
    throw failed(
      `invalid type '${TYPE_NAMES[field.type]}' for arg '${exchangeArgument}' in ${resource}`,
      `'${exchangeArgument}' must be a string`,
    )
}

function checkName(what: string, name: string): void {
  const bytes = Buffer.from(name)
  if (bytes.length > SHORT_STRING_BYTES_MAX || bytes.toString() !== name)
    throw failed(`the ${what} must be at most ${SHORT_STRING_BYTES_MAX} bytes of UTF-8`)
}

/** For the names that only operators choose. */
export function checkLabel(what: string, label: string): void {
  checkName(what, label)
  if (!/^\P{Cc}+$/u.test(label)) throw failed(`the ${what} must not be empty or contain control characters`)
}

export function checkSize(table: FieldTable, resource: string): void {
  if (table.size > 0 && encodeTable(table).length > ARGUMENT_BYTES_MAX)
    throw failed(`the arguments of ${resource} are larger than ${ARGUMENT_BYTES_MAX} bytes`)
}

export function checkExchangeEquivalence(current: ExchangeDeclaration, received: ExchangeDeclaration): void {
  const resource = describeResource('exchange', current.vhost, current.name)
  compareProperty(resource, 'type', current.type, received.type)
  compareProperty(resource, 'durable', current.isDurable, received.isDurable)
  compareProperty(resource, 'auto_delete', current.isAutoDelete, received.isAutoDelete)
  compareProperty(resource, 'internal', current.isInternal, received.isInternal)
  compareArgument(resource, 'alternate-exchange', current.arguments, received.arguments)
  if (current.type === DELAYED_EXCHANGE_TYPE) compareArgument(resource, 'x-delayed-type', current.arguments, received.arguments)
}

export function checkQueueEquivalence(current: QueueDeclaration, received: QueueDeclaration): void {
  if (current.isExclusive !== received.isExclusive) throw locked(current)
  const resource = describeResource('queue', current.vhost, current.name)
  // An exclusive queue is never durable, whatever its declaration says.
  if (!current.isExclusive) compareProperty(resource, 'durable', current.isDurable, received.isDurable)
  compareProperty(resource, 'auto_delete', current.isAutoDelete, received.isAutoDelete)
  const table = current.arguments
  const type = queueTypeOf(effectiveArguments(current))
  const defaultType = current.policy === undefined ? 'classic' : queueTypeOf(current.policy)
  for (const [name, types] of QUEUE_ARGUMENTS) {
    if (name === 'x-queue-type') compareProperty(resource, name, type, stringOf(received.arguments.get(name)) ?? defaultType)
    else if (types.includes(type)) compareArgument(resource, name, table, received.arguments)
  }
}

function compareProperty(resource: string, name: string, current: string | boolean, received: string | boolean): void {
  if (current !== received) throw inequivalent(resource, name, `'${current}'`, `'${received}'`)
}

function compareArgument(resource: string, name: string, currentTable: FieldTable, receivedTable: FieldTable): void {
  const [current, received] = [currentTable.get(name), receivedTable.get(name)]
  if (areEquivalent(current, received)) return
  const describe = (field: FieldValue | undefined): string => {
    if (field === undefined) return 'none'
    return current && received ? `'${printed(field)}'` : `the value '${printed(field)}' of type '${TYPE_NAMES[field.type]}'`
  }
  throw inequivalent(resource, name, describe(current), describe(received))
}

const inequivalent = (resource: string, name: string, current: string, received: string): AmqpError =>
  failed(`inequivalent arg '${name}' for ${resource}: received ${received} but current is ${current}`)

const printed = ({ type, value }: FieldValue): string => (type === 'table' || type === 'array' ? '[...]' : String(value))
