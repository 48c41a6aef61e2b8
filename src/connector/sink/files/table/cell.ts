// SPDX-License-Identifier: Apache-2.0
// Converts values to the types of columns, without changing them.
import { stringifyValue } from '#base/value/json'
import { printsBack, toDouble } from '#base/value/number'
import { isExactNumber } from '#base/value/value'
import type { MemberType } from '#schema'
import { epochNanoseconds, plainMilliseconds } from '../../device-time.ts'
import { integerIn, isNumeric } from '../../scalar.ts'

/** A timestamp is in microseconds since 1970, as a bigint or a safe integer. */
export type Cell = boolean | bigint | number | string | null

/** Undefined if a column of the type cannot hold the value exactly. */
export function cellOf(value: unknown, type: MemberType): Cell | undefined {
  if (value === null) return null
  switch (type) {
    case 'boolean':
      return typeof value === 'boolean' ? value : undefined
    case 'long':
      return Number.isSafeInteger(value) ? BigInt(value as number) : isNumeric(value) ? integerIn(value, 64, true) : undefined
    case 'double':
      return doubleOf(value)
    case 'string':
      return typeof value === 'string' && !/\p{Surrogate}/u.test(value) ? value : undefined
    case 'timestamp':
      return timestampOf(value)
    case 'json':
      return stringifyValue(value)
  }
}

function timestampOf(value: unknown): bigint | number | undefined {
  const microseconds = (plainMilliseconds(value) ?? Number.NaN) * 1000
  if (Number.isSafeInteger(microseconds)) return microseconds
  const nanoseconds = epochNanoseconds(value)
  return nanoseconds !== undefined && nanoseconds % 1000n === 0n ? nanoseconds / 1000n : undefined
}

/** Avro and Protobuf decode what JSON has no number for to a string. */
function doubleOf(value: unknown): number | undefined {
  if (typeof value === 'number') return value
  if (value === 'NaN' || value === 'Infinity' || value === '-Infinity') return Number(value)
  if (isExactNumber(value) && printsBack(value.text)) return Number(value.text)
  return isNumeric(value) ? toDouble(value) : undefined
}
