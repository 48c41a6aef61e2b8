// SPDX-License-Identifier: Apache-2.0
// Kafka's ConsumerProtocol, embedded in classic group messages. Decoded to report subscriptions and assignments, and to
// serve the classic members of a consumer group.
//
//   subscription := version i16 | topics: array of string | user data: bytes | 1+: owned partitions | 2+: generation i32 | 3+: rack
//   assignment   := version i16 | partitions | user data: bytes
//   partitions   := array of (topic: string | array of i32)
import { isPlatformError } from '#base/error'
import { array, type Field, int16, int32, list, nullableBytes, nullableString, string, struct } from '../../codec/field.ts'
import { WireReader } from '../../codec/wire-reader.ts'
import { WireWriter } from '../../codec/wire-writer.ts'
import type { TopicPartitions } from './membership.ts'

export const CONSUMER_PROTOCOL_TYPE = 'consumer'

const PARTITIONS = list({ name: string, partitions: array(int32) })
const SUBSCRIPTION = struct({ version: int16, topics: array(string) })
const SUBSCRIPTION_1 = struct({ head: SUBSCRIPTION, userData: nullableBytes, owned: PARTITIONS })
const SUBSCRIPTION_3 = struct({ head: SUBSCRIPTION_1, generation: int32, rackId: nullableString })
const ASSIGNMENT = struct({ version: int16, topics: PARTITIONS })
const WHOLE_ASSIGNMENT = struct({ head: ASSIGNMENT, userData: nullableBytes })

/** Undefined if malformed. */
export const decodeSubscription = (bytes: Buffer): readonly string[] | undefined => decode(SUBSCRIPTION, bytes)?.topics

/** Fields may be missing whatever the version: kafkajs and @platformatic/kafka send their assignor's version with the fields of version 0. */
export function decodeSubscriptionDetails(bytes: Buffer): { readonly owned: readonly TopicPartitions[]; readonly rackId: string | null } {
  const version = decode(int16, bytes) ?? 0
  const latest = version >= 3 ? decode(SUBSCRIPTION_3, bytes) : undefined
  const owned = (latest?.head ?? (version >= 1 ? decode(SUBSCRIPTION_1, bytes) : undefined))?.owned
  return { owned: owned ?? [], rackId: latest?.rackId || null }
}

export const hasUserData = (assignment: Buffer): boolean => (decode(WHOLE_ASSIGNMENT, assignment)?.userData?.length ?? 0) > 0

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
