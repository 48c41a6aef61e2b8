// SPDX-License-Identifier: Apache-2.0
// Schemas of the transaction requests. InitProducerId is with Produce.
import { api } from '../codec/api.ts'
import { array, bool, int16, int32, int64, list, nullableString, string } from '../codec/field.ts'
import { CHANGES_MAX } from '../codec/wire-reader.ts'

const SENDER = { transactionalId: string, producer: int64, producerEpoch: int16 }
const PARTITIONS = list({ name: string, partitions: array(int32) })
const OUTCOMES = list({ name: string, partitions: list({ index: int32, error: int16 }) })

/** Later versions are for requests between Kafka's brokers. */
export const ADD_PARTITIONS_TO_TXN = api(
  { name: 'AddPartitionsToTxn', key: 24, versions: [0, 3], flexibleFrom: 3, elementsMax: 2 * CHANGES_MAX },
  { ...SENDER, topics: PARTITIONS },
  { throttleMs: int32.or(0), topics: OUTCOMES },
)

export const ADD_OFFSETS_TO_TXN = api(
  { name: 'AddOffsetsToTxn', key: 25, versions: [0, 4], flexibleFrom: 3 },
  { ...SENDER, groupId: string },
  { throttleMs: int32.or(0), error: int16 },
)

export const END_TXN = api(
  { name: 'EndTxn', key: 26, versions: [0, 5], flexibleFrom: 3 },
  { ...SENDER, isCommit: bool },
  { throttleMs: int32.or(0), error: int16, producer: int64.since(5, -1), producerEpoch: int16.since(5, -1) },
)

export const WRITE_TXN_MARKERS = api(
  { name: 'WriteTxnMarkers', key: 27, versions: [0, 1], flexibleFrom: 1, elementsMax: 1000 },
  { markers: list({ producer: int64, producerEpoch: int16, isCommit: bool, topics: PARTITIONS, coordinatorEpoch: int32 }) },
  { markers: list({ producer: int64, topics: OUTCOMES }) },
)

export const TXN_OFFSET_COMMIT = api(
  { name: 'TxnOffsetCommit', key: 28, versions: [0, 5], flexibleFrom: 3 },
  {
    transactionalId: string,
    groupId: string,
    producer: int64,
    producerEpoch: int16,
    generation: int32.since(3, -1),
    memberId: string.since(3, ''),
    instanceId: nullableString.since(3, null),
    topics: list({
      name: string,
      partitions: list({ index: int32, offset: int64, leaderEpoch: int32.since(2, -1), metadata: nullableString }),
    }),
  },
  { throttleMs: int32.or(0), topics: OUTCOMES },
)

export const DESCRIBE_TRANSACTIONS = api(
  { name: 'DescribeTransactions', key: 65, versions: [0, 0], flexibleFrom: 0, elementsMax: CHANGES_MAX },
  { transactionalIds: array(string) },
  {
    throttleMs: int32.or(0),
    transactions: list({
      error: int16,
      transactionalId: string,
      state: string.or(''),
      timeoutMs: int32.or(0),
      startedAtMs: int64.or(-1),
      producer: int64.or(-1),
      producerEpoch: int16.or(-1),
      topics: PARTITIONS.or([]),
    }),
  },
)

export const LIST_TRANSACTIONS = api(
  { name: 'ListTransactions', key: 66, versions: [0, 2], flexibleFrom: 0 },
  { states: array(string), producerIds: array(int64), durationMsMin: int64.since(1, -1), idPattern: nullableString.since(2, null) },
  {
    throttleMs: int32.or(0),
    error: int16,
    unknownStates: array(string).or([]),
    transactions: list({ transactionalId: string, producerId: int64, state: string }),
  },
)
