// SPDX-License-Identifier: Apache-2.0
// Schemas of Fetch, ListOffsets and OffsetForLeaderEpoch.
import { api } from '../codec/api.ts'
import {
  array,
  int8,
  int16,
  int32,
  int64,
  list,
  NO_UUID,
  nullableBytes,
  nullableList,
  nullableString,
  string,
  uuid,
} from '../codec/field.ts'

/** From this version of Fetch on, topics are named by their ids. */
export const FETCH_BY_ID_FROM = 13

/** The isolation level that hides open and aborted transactions. */
export const READ_COMMITTED = 1

/** The preferred read replica of a consumer that is to stay with this broker. */
export const NO_REPLICA = -1

const fetchedTopic = { name: string.until(FETCH_BY_ID_FROM - 1, ''), id: uuid.since(FETCH_BY_ID_FROM, NO_UUID) }

export const FETCH = api(
  { name: 'Fetch', key: 1, versions: [4, 17], flexibleFrom: 12 },
  {
    replica: int32.until(14, -1),
    waitMsMax: int32,
    bytesMin: int32,
    bytesMax: int32,
    isolation: int8.or(0),
    session: int32.since(7, 0),
    sessionEpoch: int32.since(7, -1),
    topics: list({
      ...fetchedTopic,
      partitions: list({
        index: int32,
        leaderEpoch: int32.since(9, -1),
        offset: int64,
        lastFetchedEpoch: int32.since(12, -1),
        firstOffset: int64.since(5, -1),
        bytesMax: int32,
      }),
    }),
    forgotten: list({ ...fetchedTopic, partitions: array(int32) }).since(7, []),
    rack: nullableString.since(11, ''),
  },
  {
    throttleMs: int32.or(0),
    error: int16.since(7, 0),
    session: int32.since(7, 0),
    topics: list({
      ...fetchedTopic,
      partitions: list({
        index: int32,
        error: int16,
        highWatermark: int64.or(-1),
        lastStableOffset: int64.or(-1),
        firstOffset: int64.since(5, -1),
        aborted: nullableList({ producer: int64, firstOffset: int64 }).or(null),
        preferredReplica: int32.since(11, NO_REPLICA),
        records: nullableBytes,
      }),
    }),
  },
)

/** Kafka 4 begins at version 1. Burrow sends version 0, whatever the broker offers. */
export const LIST_OFFSETS = api(
  { name: 'ListOffsets', key: 2, versions: [0, 11], flexibleFrom: 6 },
  {
    replica: int32.or(-1),
    isolation: int8.since(2, 0),
    topics: list({
      name: string,
      partitions: list({ index: int32, leaderEpoch: int32.since(4, -1), timeMs: int64, offsetsMax: int32.until(0, 1) }),
    }),
    timeoutMs: int32.since(10, 0),
  },
  {
    throttleMs: int32.since(2, 0),
    topics: list({
      name: string,
      partitions: list({
        index: int32,
        error: int16,
        offsets: array(int64).until(0, []),
        timeMs: int64.since(1, -1),
        offset: int64.since(1, -1),
        leaderEpoch: int32.since(4, -1),
      }),
    }),
  },
)

export const OFFSET_FOR_LEADER_EPOCH = api(
  { name: 'OffsetForLeaderEpoch', key: 23, versions: [2, 4], flexibleFrom: 4 },
  {
    replica: int32.since(3, -2),
    topics: list({ name: string, partitions: list({ index: int32, currentEpoch: int32.or(-1), leaderEpoch: int32 }) }),
  },
  {
    throttleMs: int32.or(0),
    topics: list({ name: string, partitions: list({ error: int16, index: int32, leaderEpoch: int32.or(-1), endOffset: int64.or(-1) }) }),
  },
)
