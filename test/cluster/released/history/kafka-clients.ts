// SPDX-License-Identifier: Apache-2.0
// A Kafka producer and consumer groups that report to a ledger, for a standalone node.
import assert from 'node:assert/strict'
import { runSync } from '#base/async/slicer'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH, FETCH_BY_ID_FROM } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { OFFSET_COMMIT, OFFSET_FETCH } from '../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { BATCH_AT, readInt64 } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { openRecords, type Span } from '../../../../src/protocol/kafka/record/kafka-record-cursor.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../../src/protocol/kafka/security/sasl.ts'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { NodeCompression } from '../../../../src/runtime/node-compression.ts'
import { batchesIn, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { eventually } from '../../eventually.ts'
import { WireClient } from '../../kafka/wire-client.ts'
import type { Backlog, Endpoint } from './endpoint.ts'
import { backlogOf, type Inbox, type Ledger, type Message } from './ledger.ts'
import { KAFKA_PARTITIONS, type Topics } from './topics.ts'

const BYTES_MAX = 1 << 20
/** The last version of OffsetFetch with a single group. */
const ONE_GROUP = 7

export interface PartitionBatch {
  readonly topic: string
  readonly index: number
  readonly messages: readonly Message[]
}

async function withConnection(at: Endpoint, work: (wire: WireClient) => Promise<void>): Promise<void> {
  const wire = await WireClient.connect(at.scope, at.kafka)
  if (at.login !== undefined) {
    await wire.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    assertOk([await wire.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${at.login.userName}\0${at.login.password}`) })])
  }
  await work(wire)
  wire.socket.destroy()
}

function assertOk(outcomes: readonly { readonly error: number }[]): void {
  assert.deepEqual(
    outcomes.filter(({ error }) => error !== KAFKA_ERROR.none),
    [],
  )
}

export const createKafkaTopics = (at: Endpoint, wanted: Topics['kafka']): Promise<void> =>
  withConnection(at, async (wire) => {
    const topics = wanted.map(({ name, model }) => ({
      name,
      partitionCount: KAFKA_PARTITIONS,
      settings: [{ name: 'robustmq.model', value: model }],
    }))
    assertOk((await wire.call(CREATE_TOPICS, { topics })).topics)
  })

/** As in a view, a record's key is its topic. */
export const produce = (at: Endpoint, batches: readonly PartitionBatch[]): Promise<void> =>
  withConnection(at, async (wire) => {
    const send = async ({ topic, index, messages }: PartitionBatch): Promise<void> => {
      const partitions = [{ index, records: sentBatch(messages.map(({ payload }) => ({ key: topic, value: payload }))) }]
      const { topics } = await wire.call(PRODUCE, { acks: -1, timeoutMs: 60_000, topics: [{ name: topic, partitions }] }, 9)
      assertOk(topics.flatMap((one) => one.partitions))
    }
    await Promise.all(batches.map(send))
  })

/** Passes on the records from `offset`, and returns the next offset. */
function deliver(records: Parameters<typeof batchesIn>[0], offset: number, inbox: Inbox): number {
  let next = offset
  for (const batch of batchesIn(records)) {
    const cursor = runSync(openRecords(new NodeCompression(), batch))
    const bytesOf = ({ start, end }: Span): Buffer => cursor.bytes.subarray(start, end)
    while (cursor.next()) {
      const own = readInt64(batch, BATCH_AT.baseOffset) + cursor.offsetDelta
      if (own >= offset) inbox.receive(bytesOf(cursor.value), String(bytesOf(cursor.key)))
      next = Math.max(next, own + 1)
    }
  }
  return next
}

/** Reads all partitions of a topic or view from the group's committed offsets. */
export function consumerGroup(ledger: Ledger, groupId: string, name: string, selects: (message: Message) => boolean): Backlog {
  const inbox = ledger.inbox(`Kafka group ${groupId} on ${name}`, backlogOf(selects))
  // The coordinator may still be loading after a start.
  const committedOffsets = (wire: WireClient) =>
    eventually(async () => {
      const described = (await wire.call(METADATA, { topics: [{ name }], allowsCreation: false })).topics
      const partitions = described.flatMap((topic) => topic.partitions.map(({ index }) => index))
      const response = await wire.call(OFFSET_FETCH, { groupId, topics: [{ name, partitions }] }, ONE_GROUP)
      const committed = response.topics.flatMap((topic) => topic.partitions)
      assertOk([...described, response, ...committed])
      return new Map(committed.map(({ index, offset }) => [index, Math.max(0, offset)]))
    })
  const read = async (wire: WireClient): Promise<void> => {
    const offsets = await committedOffsets(wire)
    const positions = () => [...offsets].map(([index, offset]) => ({ index, offset, bytesMax: BYTES_MAX, metadata: null }))
    await inbox.catchUp(async () => {
      const request = { waitMsMax: 50, bytesMin: 1, bytesMax: BYTES_MAX, topics: [{ name, partitions: positions() }] }
      const fetched = (await wire.call(FETCH, request, FETCH_BY_ID_FROM - 1)).topics.flatMap((topic) => topic.partitions)
      // A view that has gained partitions sends this error once, to make its consumers refresh their metadata.
      assertOk(fetched.filter(({ error }) => error !== KAFKA_ERROR.notLeaderOrFollower))
      for (const { index, records } of fetched) offsets.set(index, deliver(records, offsets.get(index) ?? 0, inbox))
    })
    const commit = { groupId, generation: -1, memberId: '', topics: [{ name, partitions: positions() }] }
    const outcomes = await eventually(async () => {
      const committed = (await wire.call(OFFSET_COMMIT, commit)).topics.flatMap((topic) => topic.partitions)
      // A coordinator answers this after a slow write, and clients retry.
      assertOk(committed.filter(({ error }) => error === KAFKA_ERROR.notCoordinator))
      return committed
    })
    assertOk(outcomes)
  }
  // The group begins to exist with its first commit.
  return { create: async () => {}, read: (at) => withConnection(at, read) }
}
