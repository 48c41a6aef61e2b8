// SPDX-License-Identifier: Apache-2.0
// Kafka's ConsumerProtocol, embedded in classic group messages. Decoded to report subscriptions and assignments.
//
//   subscription := version i16 | topics: array of string | user data: bytes | …
//   assignment   := version i16 | array of (topic: string | partitions: array of i32) | user data: bytes | …
import { isPlatformError } from '#base/error'
import { array, type Field, int16, int32, list, nullableBytes, string, struct } from '../../codec/field.ts'
import { WireReader } from '../../codec/wire-reader.ts'
import { WireWriter } from '../../codec/wire-writer.ts'
import type { TopicPartitions } from './membership.ts'

export const CONSUMER_PROTOCOL_TYPE = 'consumer'

const SUBSCRIPTION = struct({ version: int16, topics: array(string) })
const ASSIGNMENT = struct({ version: int16, topics: list({ name: string, partitions: array(int32) }) })

/** Undefined if malformed. */
export const decodeSubscription = (bytes: Buffer): readonly string[] | undefined => decode(SUBSCRIPTION, bytes)?.topics

/** Empty if malformed. */
export const decodeAssignment = (bytes: Buffer): readonly TopicPartitions[] => decode(ASSIGNMENT, bytes)?.topics ?? []

export const encodeSubscription = (topics: readonly string[]): Buffer => encode(SUBSCRIPTION, { version: 0, topics })

export const encodeAssignment = (topics: readonly TopicPartitions[]): Buffer => encode(ASSIGNMENT, { version: 0, topics })

function decode<Read, Written>(field: Field<Read, Written>, bytes: Buffer): Read | undefined {
  try {
    return field.read(new WireReader(bytes))
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return undefined
  }
}

function encode<Read, Written>(field: Field<Read, Written>, value: Written): Buffer {
  const writer = new WireWriter()
  field.write(writer, value)
  nullableBytes.write(writer, null)
  return Buffer.concat(writer.finish())
}
