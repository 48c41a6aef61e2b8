// SPDX-License-Identifier: Apache-2.0
// Schemas of OffsetCommit, OffsetFetch and OffsetDelete.
import { api } from '../../codec/api.ts'
import { array, bool, int16, int32, int64, list, nullableList, nullableString, string } from '../../codec/field.ts'

const OUTCOMES = list({ name: string, partitions: list({ index: int32, error: int16 }) })

/** Kafka 4 begins at version 2. Older releases of Sarama commit with version 1, whatever the broker offers. */
export const OFFSET_COMMIT = api(
  { name: 'OffsetCommit', key: 8, versions: [1, 9], flexibleFrom: 8 },
  {
    groupId: string,
    // In a group of the consumer protocol: the epoch of the member.
    generation: int32,
    memberId: string,
    instanceId: nullableString.since(7, null),
    retentionMs: int64.between(2, 4, -1),
    topics: list({
      name: string,
      partitions: list({
        index: int32,
        offset: int64,
        leaderEpoch: int32.since(6, -1),
        timeMs: int64.between(1, 1, -1),
        metadata: nullableString,
      }),
    }),
  },
  { throttleMs: int32.since(3, 0), topics: OUTCOMES },
)

/** Null: all that the group has committed. */
const REQUESTED = nullableList({ name: string, partitions: array(int32) })
const FETCHED = list({
  name: string,
  partitions: list({ index: int32, offset: int64, leaderEpoch: int32.since(5, -1), metadata: nullableString, error: int16 }),
})

export const OFFSET_FETCH = api(
  { name: 'OffsetFetch', key: 9, versions: [1, 9], flexibleFrom: 6 },
  {
    groupId: string.until(7, ''),
    topics: REQUESTED.until(7, null),
    groups: list({ groupId: string, memberId: nullableString.since(9, null), epoch: int32.since(9, -1), topics: REQUESTED }).since(8, []),
    requiresStable: bool.since(7, false),
  },
  {
    throttleMs: int32.since(3, 0),
    topics: FETCHED.until(7, []),
    error: int16.between(2, 7, 0),
    groups: list({ groupId: string, topics: FETCHED, error: int16 }).since(8, []),
  },
)

export const OFFSET_DELETE = api(
  { name: 'OffsetDelete', key: 47, versions: [0, 0] },
  { groupId: string, topics: list({ name: string, partitions: list({ index: int32 }) }) },
  { error: int16, throttleMs: int32.or(0), topics: OUTCOMES },
)
