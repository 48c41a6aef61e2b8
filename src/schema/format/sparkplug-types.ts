// SPDX-License-Identifier: Apache-2.0
// Sparkplug's data types. Protobuf carries all integers as unsigned and all arrays as bytes, so only the type tells their values.
import { decodeUtf8 } from '#base/text/utf8'
import type { Value } from '#base/value/value'
import { doubleValue, floatValue, integerValue, VALUE_STEPS } from '../scalars.ts'
import type { WorkBudget } from '../work-budget.ts'
import { MalformedPayload } from './payload-format.ts'

const BASIC = ['Int8', 'Int16', 'Int32', 'Int64', 'UInt8', 'UInt16', 'UInt32', 'UInt64', 'Float', 'Double', 'Boolean', 'String', 'DateTime']
const OTHER = ['Text', 'UUID', 'DataSet', 'Bytes', 'File', 'Template', 'PropertySet', 'PropertySetList']
/** In the order of their codes, from 1. */
const TYPES = [...BASIC, ...OTHER, ...BASIC.map((type) => `${type}Array`)]
const SIGNED_BITS: Readonly<Record<string, number>> = { Int8: 8, Int16: 16, Int32: 32, Int64: 64, DateTime: 64 }

const ELEMENTS: Readonly<Record<string, readonly [size: number, read: (bytes: Buffer, at: number) => Value]>> = {
  Int8Array: [1, (bytes, at) => bytes.readInt8(at)],
  Int16Array: [2, (bytes, at) => bytes.readInt16LE(at)],
  Int32Array: [4, (bytes, at) => bytes.readInt32LE(at)],
  Int64Array: [8, (bytes, at) => integerValue(bytes.readBigInt64LE(at))],
  UInt8Array: [1, (bytes, at) => bytes.readUInt8(at)],
  UInt16Array: [2, (bytes, at) => bytes.readUInt16LE(at)],
  UInt32Array: [4, (bytes, at) => bytes.readUInt32LE(at)],
  UInt64Array: [8, (bytes, at) => integerValue(bytes.readBigUInt64LE(at))],
  FloatArray: [4, (bytes, at) => floatValue(bytes.readFloatLE(at))],
  DoubleArray: [8, (bytes, at) => doubleValue(bytes.readDoubleLE(at))],
  DateTimeArray: [8, (bytes, at) => integerValue(bytes.readBigInt64LE(at))],
}

/** The name of the code 0. */
export const UNKNOWN = 'Unknown'

export const knownTypeOf = (code: number): string | undefined => TYPES[code - 1]

export function typeNameOf(code: number): string {
  const name = knownTypeOf(code)
  if (name === undefined) throw new MalformedPayload(`the Sparkplug data type ${code} is unknown`)
  return name
}

/** Encoders extend a negative number's sign to the width of its type or to that of the field, and both are accepted. */
export function integerOf(type: string, unsigned: bigint, fieldBits: number): Value {
  const bits = SIGNED_BITS[type]
  if (bits === undefined) return integerValue(unsigned)
  return integerValue(BigInt.asIntN(unsigned >> BigInt(bits) === 0n ? bits : fieldBits, unsigned))
}

/** Whether an integer of unknown type would be negative in one of the types that its field can carry. */
export const mayBeNegative = (unsigned: bigint, fieldBits: number): boolean =>
  (fieldBits === 32 ? [7n, 15n, 31n] : [63n]).some((bit) => unsigned >> bit === 1n)

export function arrayOf(type: string, bytes: Buffer, budget: WorkBudget): Value {
  budget.spend(VALUE_STEPS * bytes.length)
  if (bytes.length === 0) return []
  const element = ELEMENTS[type]
  if (element === undefined) return type === 'BooleanArray' ? booleansOf(bytes, budget) : stringsOf(bytes)
  const [size, read] = element
  if (bytes.length % size !== 0) throw new MalformedPayload(`a value of the type ${type} ends within an element`)
  return Array.from({ length: bytes.length / size }, (_, index) => read(bytes, index * size))
}

/** A 32-bit count, then the bits, the highest of each byte first. */
function booleansOf(bytes: Buffer, budget: WorkBudget): Value {
  if (bytes.length < 4 || bytes.readUInt32LE() > 8 * (bytes.length - 4)) throw new MalformedPayload('a BooleanArray ends too early')
  const length = bytes.readUInt32LE()
  budget.spend(VALUE_STEPS * length)
  return Array.from({ length }, (_, index) => (bytes.readUInt8(4 + (index >> 3)) & (0x80 >> (index & 7))) !== 0)
}

function stringsOf(bytes: Buffer): Value {
  const text = decodeUtf8(bytes)
  if (!text?.endsWith('\0')) throw new MalformedPayload('a StringArray is not NUL-terminated UTF-8')
  return text.slice(0, -1).split('\0')
}
