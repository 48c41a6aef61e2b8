// SPDX-License-Identifier: Apache-2.0
// A record as a BSON document in which every number keeps its value.
import type { BSON } from 'mongodb'
import { toDouble } from '#base/value/number'
import { type ExactNumber, isExactNumber, isValueObject } from '#base/value/value'
import { epochNanoseconds } from '../device-time.ts'
import { RecordError } from '../record-error.ts'
import { recordJson } from '../record-json.ts'
import { integerIn, utf8Text } from '../scalar.ts'
import type { SinkRecord } from '../sink.ts'

type Bson = typeof BSON

/** A Map, because the driver takes an object with a `_bsontype` member for one of its own classes. */
export type Document = Map<string, unknown>

/** The deepest nesting that the server stores. Slightly deeper documents make it reject the whole command. */
const DEPTH_MAX = 180
const NS_PER_MS = 1_000_000n

/** `timeField` holds the arrival time, or the computed field of that name. Throws a RecordError for what BSON cannot represent. */
export function documentOf(bson: Bson, record: SinkRecord, timeField = 'time'): Document {
  const { id, payloadBase64, ...others } = recordJson(record)
  const document = membersOf(bson, { _id: id, ...(payloadBase64 !== undefined && { payload: record.payload }), ...others }, 1)
  for (const name of new Set(['time', timeField])) {
    const ns = epochNanoseconds(record.fields[name])
    if (record.fields[name] === undefined) document.set(name, dateOf(bson, Math.floor(record.timeMs)))
    else if (ns !== undefined && ns % NS_PER_MS === 0n) document.set(name, dateOf(bson, ns / NS_PER_MS))
  }
  return document
}

const dateOf = (bson: Bson, ms: number | bigint): unknown => bson.EJSON.deserialize({ $date: { $numberLong: String(ms) } })

function membersOf(bson: Bson, object: object, depth: number): Document {
  const members: Document = new Map()
  for (const [key, value] of Object.entries(object)) {
    if (key.includes('\0')) throw new RecordError('a BSON field name cannot contain a NUL character')
    members.set(utf8Text(key), encode(bson, value, depth))
  }
  return members
}

function encode(bson: Bson, value: unknown, depth: number): unknown {
  if (depth > DEPTH_MAX) throw new RecordError(`MongoDB stores at most ${DEPTH_MAX} levels of nesting`)
  if (typeof value === 'string') return utf8Text(value)
  if (typeof value === 'bigint' || isExactNumber(value)) return numberOf(bson, value)
  if (Array.isArray(value)) return value.map((element) => encode(bson, element, depth + 1))
  return isValueObject(value) ? membersOf(bson, value, depth + 1) : value
}

function numberOf(bson: Bson, number: bigint | ExactNumber): unknown {
  const text = String(number)
  if (/^(0|-?[1-9]\d*)$/.test(text)) {
    // The driver writes a bigint as a Long.
    const long = integerIn(number, 64, true)
    if (long !== undefined) return long
  } else if (toDouble(number) !== undefined) return new bson.Double(Number(text))
  try {
    return bson.Decimal128.fromString(text)
  } catch {
    throw new RecordError(`the number ${text.slice(0, 60)} exceeds the range or the 34 digits of Decimal128`)
  }
}
