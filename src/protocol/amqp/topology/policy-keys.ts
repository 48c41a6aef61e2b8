// SPDX-License-Identifier: Apache-2.0
// The keys of policy definitions, by the rules of RabbitMQ 4.2: their values, the objects that support them, and which value holds when a
// policy, an operator policy and an argument disagree.
import { isUtf8 } from '#base/text/utf8'
import { AmqpError } from '../codec/amqp-error.ts'
import { fieldToJson, tableToJson } from '../codec/field-json.ts'
import { EMPTY_TABLE, type FieldTable, type FieldValue, integerOf, stringOf } from '../codec/field-table.ts'
import { SHORT_STRING_BYTES_MAX } from '../codec/short-string.ts'
import { QUEUE_STORAGES, type QueueType } from './model.ts'
import type { AppliedPolicies, ApplyTo, PolicyKind } from './policy-model.ts'

export type PolicyTarget = QueueType | 'exchange'

type Precedence = 'lower' | 'argument' | 'policy'

/** RobustMQ's own key, which has no equivalent argument. */
export const ARCHIVE_KEY = 'archive'

const QUEUE_KEYS = {
  expires: 'lower',
  'message-ttl': 'lower',
  'max-length': 'lower',
  'max-length-bytes': 'lower',
  'consumer-timeout': 'lower',
  'dead-letter-exchange': 'argument',
  'dead-letter-routing-key': 'argument',
} as const

/** The keys that have an effect, and whether the policy or the equivalent argument wins. */
const PRECEDENCE: Readonly<Record<PolicyTarget, Readonly<Record<string, Precedence>>>> = {
  exchange: { 'alternate-exchange': 'argument' },
  classic: { ...QUEUE_KEYS, overflow: 'argument', 'queue-storage': 'argument' },
  quorum: { ...QUEUE_KEYS, overflow: 'policy', 'delivery-limit': 'lower', 'dead-letter-strategy': 'argument' },
  stream: { 'max-age': 'policy', 'max-length-bytes': 'policy', 'initial-cluster-size': 'policy', 'consumer-timeout': 'lower' },
}

/** RabbitMQ passes over a whole policy if the queue's type does not support one of its keys. */
const UNSUPPORTED: Readonly<Partial<Record<PolicyTarget, RegExp>>> = {
  classic:
    /^(max-age|stream-max-segment-size-bytes|initial-cluster-size|delivery-limit|dead-letter-strategy|max-in-memory-.*|target-group-size)$/,
  quorum: /^(max-age|stream-max-segment-size-bytes|initial-cluster-size|max-priority|queue-(mode|master-locator)|ha-.*)$/,
  stream:
    /^(archive|expires|message-ttl|dead-letter-.*|max-(length|priority|in-memory-.*)|overflow|queue-(mode|master-locator)|delivery-limit|ha-.*|target-group-size)$/,
}

const TARGETS: Readonly<Record<ApplyTo, readonly PolicyTarget[]>> = {
  all: ['exchange', 'classic', 'quorum', 'stream'],
  exchanges: ['exchange'],
  queues: ['classic', 'quorum', 'stream'],
  classic_queues: ['classic'],
  quorum_queues: ['quorum'],
  streams: ['stream'],
}

interface ValueRule {
  readonly expected: string
  accepts(field: FieldValue): boolean
}

const integer = (min: number): ValueRule => ({
  expected: `an integer of at least ${min}`,
  accepts: (field) => (integerOf(field) ?? Number.NaN) >= min,
})

const oneOf = (...values: readonly (string | number)[]): ValueRule => ({
  expected: `one of ${values.join(', ')}`,
  accepts: (field) => values.includes(stringOf(field) ?? integerOf(field) ?? Number.NaN),
})

const NAME: ValueRule = {
  expected: `a string of at most ${SHORT_STRING_BYTES_MAX} bytes`,
  accepts: (field) => field.type === 'string' && field.value.length <= SHORT_STRING_BYTES_MAX && isUtf8(field.value),
}

const OPERATOR_VALUES = {
  expires: integer(1),
  'message-ttl': integer(0),
  'max-length': integer(0),
  'max-length-bytes': integer(0),
  'max-in-memory-length': integer(0),
  'max-in-memory-bytes': integer(0),
  'delivery-limit': { expected: 'an integer', accepts: (field: FieldValue) => integerOf(field) !== undefined },
  overflow: oneOf('drop-head', 'reject-publish', 'reject-publish-dlx'),
  'queue-version': oneOf(1, 2),
  'queue-master-locator': NAME,
  'target-group-size': integer(1),
}

/** The keys that RabbitMQ knows without plugins. Those that tune its storage and placement have no effect. */
const VALUES: Readonly<Record<PolicyKind, ReadonlyMap<string, ValueRule>>> = {
  operatorPolicy: new Map(Object.entries(OPERATOR_VALUES)),
  policy: new Map(
    Object.entries({
      ...OPERATOR_VALUES,
      [ARCHIVE_KEY]: NAME,
      'alternate-exchange': NAME,
      'consumer-timeout': integer(0),
      'dead-letter-exchange': NAME,
      'dead-letter-routing-key': NAME,
      'dead-letter-strategy': oneOf('at-most-once', 'at-least-once'),
      'max-age': {
        expected: "an interval such as '7D'",
        accepts: (field: FieldValue) => /^0*[1-9]\d*[YMDhms]$/.test(stringOf(field) ?? ''),
      },
      'initial-cluster-size': integer(0),
      'queue-mode': oneOf('default', 'lazy'),
      'queue-storage': oneOf(...QUEUE_STORAGES),
      'queue-leader-locator': oneOf('client-local', 'balanced', 'random', 'least-leaders'),
      'stream-max-segment-size-bytes': integer(0),
      'stream-filter-size-bytes': integer(16),
    }),
  ),
}

/**
 * Throws PRECONDITION_FAILED. An import may have keys of plugins and of older versions. They are kept, because they decide which queues
 * the policy applies to.
 */
export function validateDefinition(kind: PolicyKind, definition: FieldTable, isImported: boolean): void {
  const refuse = (text: string): AmqpError => new AmqpError('PRECONDITION_FAILED', text)
  if (definition.size === 0 && !isImported) throw refuse('the definition is empty')
  for (const [key, field] of definition) {
    const rule = VALUES[kind].get(key)
    if (rule === undefined && VALUES.policy.has(key)) throw refuse(`an operator policy cannot set '${key}'`)
    if (rule === undefined && !isImported) {
      const bare = key.replace(/^x-/, '')
      throw refuse(`'${key}' is not a policy key${VALUES[kind].has(bare) ? `; use '${bare}'` : ''}`)
    }
    if (rule?.accepts(field) === false) throw refuse(`'${key}' must be ${rule.expected}, not ${valueText(field)}`)
  }
}

/** A whole double keeps its point, which is why it is not an integer. */
const valueText = (field: FieldValue): string =>
  field.type === 'double' && Number.isInteger(field.value) ? field.value.toFixed(1) : JSON.stringify(fieldToJson(field))

export const isKnownKey = (key: string): boolean => VALUES.policy.has(key)

export const hasEffect = (key: string): boolean => key === ARCHIVE_KEY || Object.values(PRECEDENCE).some((keys) => Object.hasOwn(keys, key))

export const targetsOf = (applyTo: ApplyTo, definition: FieldTable): readonly PolicyTarget[] =>
  TARGETS[applyTo].filter((target) => ![...definition.keys()].some((key) => UNSUPPORTED[target]?.test(key)))

export const argumentNameOf = (target: PolicyTarget, key: string): string => (target === 'exchange' ? key : `x-${key}`)

/** The two definitions merged, as JSON. */
export function effectiveDefinition(applied: AppliedPolicies | undefined): Record<string, unknown> {
  const table = new Map(applied?.policy?.table)
  for (const [key, field] of applied?.operatorPolicy?.table ?? []) table.set(key, capped(key, field, table.get(key)) ?? field)
  return tableToJson(table)
}

/**
 * The arguments that policies add to an object's `own`, or override. Undefined if there are none. `fixed` are those that are
 * stored with an imported object; each holds until a policy sets its key.
 */
export function policyArguments(
  target: PolicyTarget,
  own: FieldTable,
  applied: AppliedPolicies | undefined,
  fixed: FieldTable = EMPTY_TABLE,
): FieldTable | undefined {
  const table = new Map(fixed)
  for (const [key, precedence] of Object.entries(PRECEDENCE[target])) {
    const name = argumentNameOf(target, key)
    const argument = own.get(name)
    const given = capped(key, applied?.operatorPolicy?.table.get(key), applied?.policy?.table.get(key) ?? fixed.get(name))
    const value = precedence === 'lower' ? lower(argument, given) : precedence === 'argument' ? (argument ?? given) : given
    if (value === undefined || value === argument) table.delete(name)
    else table.set(name, value)
  }
  // RabbitMQ accepts these two in a policy, but does not act on them.
  if (!table.has('x-dead-letter-exchange') && !own.has('x-dead-letter-exchange')) table.delete('x-dead-letter-routing-key')
  if (target === 'quorum' && stringOf(table.get('x-overflow')) === 'reject-publish-dlx') table.delete('x-overflow')
  return table.size === 0 ? undefined : table
}

const capped = (key: string, operator: FieldValue | undefined, policy: FieldValue | undefined): FieldValue | undefined =>
  key === 'queue-version' ? (operator ?? policy) : lower(operator, policy)

/** The lower of two limits, where a negative one means unlimited. Of other values, the first. */
function lower(first: FieldValue | undefined, second: FieldValue | undefined): FieldValue | undefined {
  const [a, b] = [integerOf(first), integerOf(second)]
  if (a === undefined || b === undefined) return first ?? second
  return b >= 0 && (b < a || a < 0) ? second : first
}
