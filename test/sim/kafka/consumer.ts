// SPDX-License-Identifier: Apache-2.0
// A simulated consumer's requests: read_committed fetches, committed offsets, and membership in a classic group.
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH, READ_COMMITTED } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { HEARTBEAT, JOIN_GROUP, SYNC_GROUP } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { OFFSET_FETCH } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import {
  attributesOf,
  BATCH_AT,
  BATCH_ATTRIBUTE,
  checksumOf,
  isControl,
  readInt64,
} from '../../../src/protocol/kafka/record/kafka-batch.ts'
import { batchesIn, messagesIn } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { type KafkaClient, onlyPartition } from './kafka-client.ts'
import { PARTITIONS } from './kafka-configuration.ts'
import { KafkaViolation, nameOf, type Page, type Partition, type SentRecord } from './kafka-ledger.ts'

const FETCH_WAIT_MS = 300
export const SESSION_TIMEOUT_MS = 2_000
/** The key of a control record: version 0, type 0. */
const ABORT_KEY = '\0\0\0\0'
export const MEMBERSHIP_ERRORS = [KAFKA_ERROR.unknownMemberId, KAFKA_ERROR.illegalGeneration]
const REJOIN_ERRORS = [...MEMBERSHIP_ERRORS, KAFKA_ERROR.rebalanceInProgress, KAFKA_ERROR.memberIdRequired]

/** Like Kafka's consumer, skips a producer's batches from the first offset of a listed transaction up to its abort marker. */
export async function fetchCommitted(client: KafkaClient, partition: Partition, from: number): Promise<Page & { readonly end: number }> {
  const { ledger, random, configuration } = client.context
  const bytesMax = random.pick([300, 4_000, 1 << 20])
  const topics = [{ name: partition.topic, partitions: [{ index: partition.index, offset: from, bytesMax }] }]
  const body = { waitMsMax: FETCH_WAIT_MS, bytesMin: 1, bytesMax, isolation: READ_COMMITTED, topics }
  const fetched = await client.call({ api: FETCH, version: 12, to: partition, body, result: (response) => onlyPartition(response) })
  let aborted = fetched.aborted ?? []
  let to = from
  const records: SentRecord[] = []
  for (const batch of batchesIn(fetched.records)) {
    const base = readInt64(batch, BATCH_AT.baseOffset)
    const isInPlace = configuration.readsPacks === true ? base >= to : base === to
    if (!isInPlace || checksumOf(batch) !== batch.readUInt32BE(BATCH_AT.crc))
      throw new KafkaViolation('read', `${client.name} expected a valid batch at ${nameOf(partition)}@${to}, and got one at ${base}`)
    to = base + batch.readInt32BE(BATCH_AT.lastOffsetDelta) + 1
    const own = aborted.filter(({ producer, firstOffset }) => producer === readInt64(batch, BATCH_AT.producer) && firstOffset < to)
    const messages = messagesIn(batch)
    if (isControl(batch)) {
      if (messages[0]?.key === ABORT_KEY) aborted = aborted.filter((transaction) => !own.includes(transaction))
    } else if (own.length === 0 || (attributesOf(batch) & BATCH_ATTRIBUTE.transactional) === 0)
      records.push(...messages.map(({ offset, value }) => ledger.receive(client.name, partition, offset, value ?? '')))
  }
  const page = { partition, from, to, records, end: fetched.highWatermark }
  if (to > from) ledger.addPage(page)
  return page
}

/** Waits until no transaction has a pending offset for the partition. Resolves with the first offset if none is committed. */
export async function committedOffset(client: KafkaClient, groupId: string, { topic, index }: Partition): Promise<number> {
  const { offset } = await client.call({
    api: OFFSET_FETCH,
    version: 7,
    to: { groupId },
    body: { groupId, topics: [{ name: topic, partitions: [index] }], requiresStable: true },
    result: (response) => (response.error === KAFKA_ERROR.none ? onlyPartition(response) : { error: response.error, offset: -1 }),
  })
  return offset < 0 ? client.context.ledger.startOf({ topic, index }) : offset
}

export interface Membership {
  readonly groupId: string
  readonly memberId: string
  readonly generation: number
  readonly partitions: readonly number[]
}

/** The leader assigns each partition to a random member. An assignment has one byte per partition. */
export async function joinGroup(client: KafkaClient, groupId: string, formerId: string): Promise<Membership> {
  const common = { to: { groupId }, handles: REJOIN_ERRORS }
  const protocols = [{ name: 'random', metadata: Buffer.alloc(0) }]
  const join = {
    groupId,
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    rebalanceTimeoutMs: SESSION_TIMEOUT_MS,
    protocolType: 'simulated',
    protocols,
  }
  for (let memberId = formerId; ; ) {
    const joined = await client.call({ ...common, api: JOIN_GROUP, version: 5, body: { ...join, memberId }, result: (all) => all })
    memberId = joined.error === KAFKA_ERROR.unknownMemberId ? '' : joined.memberId || memberId
    if (joined.error !== KAFKA_ERROR.none) continue
    const owners = joined.leader === memberId ? PARTITIONS.map(() => client.context.random.pick(joined.members)) : []
    const assignments = joined.members.map((one) => ({ ...one, assignment: Buffer.from(PARTITIONS.filter((at) => owners[at] === one)) }))
    const member = { groupId, memberId, generation: joined.generation }
    const synced = await client.call({ ...common, api: SYNC_GROUP, version: 3, body: { ...member, assignments }, result: (all) => all })
    if (synced.error === KAFKA_ERROR.none) return { ...member, partitions: [...synced.assignment] }
  }
}

/** Resolves with false if the member must rejoin. */
export async function heartbeat(client: KafkaClient, member: Membership): Promise<boolean> {
  const to = { groupId: member.groupId }
  const { error } = await client.call({ api: HEARTBEAT, version: 3, to, body: member, handles: REJOIN_ERRORS, result: (all) => all })
  return error === KAFKA_ERROR.none
}
