// SPDX-License-Identifier: Apache-2.0
// Words schema violations in plain language. No value is quoted, because it may be a secret.
import type { z } from 'zod'
import { isExactNumber } from '#base/value/value'

type Issue = z.core.$ZodIssue
type RawIssue = z.core.$ZodRawIssue

const TYPE_NAMES: Readonly<Record<string, string>> = {
  int: 'a whole number',
  boolean: 'true or false',
  array: 'a list',
  tuple: 'a list',
  object: 'an object',
  record: 'an object',
  null: 'null',
  nonoptional: 'a value',
}
const FORMAT_NAMES: Readonly<Record<string, string>> = { datetime: 'a time such as 2026-01-31T09:30:00Z', url: 'a URL' }
const UNITS: Readonly<Record<string, string>> = { string: 'character', array: 'item' }

/** Pass this to `safeParse` wherever a user sees the messages. A message that a schema states itself takes precedence. */
export const PLAIN_MESSAGES = { error: defaultMessage } as const

/** For an invalid key of a record, the message of the key's own schema. */
export const issueMessage = (issue: Issue): string => (issue.code === 'invalid_key' ? issue.issues[0]?.message : undefined) ?? issue.message

function defaultMessage(issue: RawIssue): string | undefined {
  switch (issue.code) {
    case 'invalid_type':
      return typeMessage(issue.expected, issue.input)
    case 'invalid_value':
      return `expected ${issue.values.length > 1 ? 'one of ' : ''}${issue.values.map(quoted).join(', ')}`
    case 'too_small':
      if (issue.origin in UNITS && issue.minimum === 1 && !issue.exact) return 'must not be empty'
      return boundMessage(issue.exact ? 'exactly' : issue.inclusive === false ? 'more than' : 'at least', issue.minimum, issue.origin)
    case 'too_big':
      return boundMessage(issue.exact ? 'exactly' : issue.inclusive === false ? 'less than' : 'at most', issue.maximum, issue.origin)
    case 'invalid_format':
      // Every pattern in a request has words of its own, so this only keeps a forgotten one from being shown.
      if (issue.format === 'regex') return 'is not in the expected format'
      return issue.format in FORMAT_NAMES ? `expected ${FORMAT_NAMES[issue.format]}` : undefined
    case 'unrecognized_keys':
      return `there is no such key: ${issue.keys.map(quoted).join(', ')}`
    case 'invalid_key':
      return issue.issues[0]?.message
    case 'invalid_union':
      return unionMessage(issue.errors.flat())
    default:
      return undefined
  }
}

function typeMessage(type: string, input: unknown): string {
  if (input === undefined) return `missing; expected ${typeName(type)}`
  if (isExactNumber(input) && type === 'number')
    return 'expected a number of at most 15 digits, without an exponent or zeros at the end of a fraction'
  if (type === 'int') return `expected ${typeName(type)}`
  if (input === null || typeof input === 'boolean') return `expected ${typeName(type)}, not ${input}`
  return `expected ${typeName(type)}, not ${typeName(isExactNumber(input) ? 'number' : Array.isArray(input) ? 'array' : typeof input)}`
}

const boundMessage = (relation: string, bound: number | bigint, origin: string): string =>
  `expected ${relation} ${bound}${origin in UNITS ? ` ${UNITS[origin]}${bound === 1 ? '' : 's'}` : ''}`

function unionMessage(causes: readonly Issue[]): string | undefined {
  // An alternative that accepted the value's type has the more specific complaint.
  const inner = causes.find((cause) => expectedBy(cause).length === 0)
  if (inner !== undefined) return `${issueMessage(inner)}${inner.path.length === 0 ? '' : ` (at ${inner.path.join('.')})`}`
  return causes.length === 0 ? undefined : `expected ${[...new Set(causes.flatMap(expectedBy))].join(' or ')}`
}

function expectedBy(issue: Issue): readonly string[] {
  if (issue.path.length > 0) return []
  if (issue.code === 'invalid_value') return issue.values.map(quoted)
  return issue.code === 'invalid_type' ? [typeName(issue.expected)] : []
}

const typeName = (type: string): string => TYPE_NAMES[type] ?? `a ${type}`

const quoted = (value: unknown): string => JSON.stringify(value)
