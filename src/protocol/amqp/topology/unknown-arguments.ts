// SPDX-License-Identifier: Apache-2.0
// Describes the arguments of a queue or exchange that are only stored. RabbitMQ accepts them silently, so they cannot be refused.
import { editDistance } from '#base/config/text/nearest'
import type { FieldTable } from '../codec/field-table.ts'
import { QUEUE_ARGUMENT_NAMES } from './validation.ts'

const KNOWN = { queue: QUEUE_ARGUMENT_NAMES, exchange: ['alternate-exchange', 'x-delayed-type', 'hash-header', 'hash-property'] }
const REPORTED_MAX = 10

export interface UnknownArgument {
  readonly message: string
  /** The name resembles a known one, so it is probably not the application's own annotation. */
  readonly isMisspelled: boolean
}

export function unknownArguments(kind: keyof typeof KNOWN, table: FieldTable): readonly UnknownArgument[] {
  const names = [...table.keys()].filter((name) => !KNOWN[kind].includes(name))
  return names.slice(0, REPORTED_MAX).map((name) => {
    const stem = stemOf(name)
    const meant = KNOWN[kind].find((known) => isNear(stem, stemOf(known)))
    const advice = meant === undefined ? '' : `; did you mean '${meant}'?`
    return { message: `the ${kind} argument '${name}' has no effect${advice}`, isMisspelled: meant !== undefined }
  })
}

/** Normalizes an argument's name, so that 'x-max-length', 'max_length' and 'maxLength' compare equal. */
const stemOf = (name: string): string => name.toLowerCase().replace(/^x|[-_.\s]/g, '')

const isNear = (a: string, b: string): boolean => Math.abs(a.length - b.length) <= 1 && editDistance(a, b) <= 1
