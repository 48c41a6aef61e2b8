// SPDX-License-Identifier: Apache-2.0
// Kafka requests, sent to the broker that a real client would choose.
import assert from 'node:assert/strict'
import type { Api } from '../../../../src/protocol/kafka/codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../../../../src/protocol/kafka/codec/field.ts'
import { FETCH } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { FIND_COORDINATOR } from '../../../../src/protocol/kafka/group/message/member-messages.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { BATCH_AT, readInt64 } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../../src/protocol/kafka/security/sasl.ts'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { eventually } from '../../../cluster/eventually.ts'
import { WireClient } from '../../../cluster/kafka/wire-client.ts'
import { batchesIn, type Sender, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { type Run, sample, times, unique } from '../operation.ts'

export const WAIT = { timeoutMs: 10_000 } as const
export const COORDINATOR = { group: 0, transaction: 1 } as const
const FETCH_BYTES = 1 << 20

/** The partitions of a topic that one broker leads. */
export interface Leader {
  readonly wire: WireClient
  readonly indexes: readonly number[]
}

export interface Topic {
  readonly name: string
  readonly leaders: readonly Leader[]
  /** The leader of partition 0. */
  readonly wire: WireClient
}

export const batchOf = (count: number, sender?: Sender): Buffer =>
  sentBatch(
    times(count, (at) => ({ key: `pump-${at % 100}`, value: sample(at), timeMs: Date.now() })),
    sender,
  )

function firstError(value: unknown): number | undefined {
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return undefined
  if ('error' in value && value.error !== 0) return value.error as number
  for (const member of Object.values(value)) {
    const error = firstError(member)
    if (error !== undefined) return error
  }
  return undefined
}

/** Rejects if any part of the response has an error code. */
export async function ask<Request extends Shape, Response extends Shape>(
  wire: WireClient,
  api: Api<Request, Response>,
  request: NoInfer<WrittenShape<Request>>,
  version?: number,
): Promise<ReadShape<Response>> {
  const response = await wire.call(api, request, version)
  const error = firstError(response)
  if (error !== undefined) assert.fail(`${api.name} answered with error ${error}`)
  return response
}

/** Retries while a new topic, coordinator or change is still reaching the brokers. */
export const patiently = <T>(request: () => Promise<T>): Promise<T> => eventually(request, WAIT)

export async function connect({ server, scope }: Pick<Run, 'server' | 'scope'>, port = server.port('kafka')): Promise<WireClient> {
  const wire = await WireClient.connect(scope, port)
  if (server.login === undefined) return wire
  await ask(wire, SASL_HANDSHAKE, { mechanism: 'PLAIN' })
  await ask(wire, SASL_AUTHENTICATE, { message: Buffer.from(`\0${server.login.username}\0${server.login.password}`) })
  return wire
}

/** A connection that the suite's rows share, for one request at a time. */
export const sharedWire = ({ server }: Pick<Run, 'server'>, port = server.port('kafka')): Promise<WireClient> =>
  server.fixture(`kafka connection ${port}`, () => connect({ server, scope: server.scope }, port))

export async function coordinatorPort(run: Pick<Run, 'server'>, key: string, keyType: number = COORDINATOR.group): Promise<number> {
  return (await patiently(async () => ask(await sharedWire(run), FIND_COORDINATOR, { key, keyType }, 3))).port
}

export const coordinatorOf = async (run: Pick<Run, 'server'>, key: string, keyType?: number): Promise<WireClient> =>
  sharedWire(run, await coordinatorPort(run, key, keyType))

/** Resolves when every partition serves requests. */
export async function openTopic(run: Pick<Run, 'server'>, name: string): Promise<Topic> {
  return await patiently(async () => {
    const { brokers, topics } = await ask(await sharedWire(run), METADATA, { topics: [{ name }], allowsCreation: false })
    const leaders: Leader[] = []
    for (const { nodeId, port } of brokers) {
      const indexes = topics.flatMap(({ partitions }) => partitions.flatMap(({ index, leader }) => (leader === nodeId ? index : [])))
      if (indexes.length > 0) leaders.push({ wire: await sharedWire(run, port), indexes })
    }
    for (const leader of leaders) await fetchFrom(leader, name, () => 0)
    return { name, leaders, wire: (leaders.find(({ indexes }) => indexes.includes(0)) ?? assert.fail('no leader')).wire }
  })
}

export async function createTopic(run: Pick<Run, 'server'>, partitionCount = 1, name = unique('topic')): Promise<Topic> {
  await ask(await sharedWire(run), CREATE_TOPICS, { topics: [{ name, partitionCount }] })
  return await openTopic(run, name)
}

export const produce = ({ wire, indexes }: Leader, name: string, records: Buffer, transactionalId: string | null = null) =>
  ask(
    wire,
    PRODUCE,
    { transactionalId, acks: -1, ...WAIT, topics: [{ name, partitions: indexes.map((index) => ({ index, records })) }] },
    9,
  )

export const append = ({ wire, name }: Topic, records: Buffer) => produce({ wire, indexes: [0] }, name, records)

/** Appends to partition 0, in batches of up to 500 records. */
export async function fill(topic: Topic, count: number): Promise<Topic> {
  const full = batchOf(500)
  for (let left = count; left > 0; left -= 500) await append(topic, left < 500 ? batchOf(left) : full)
  return topic
}

export async function fetchFrom({ wire, indexes }: Leader, name: string, offsetOf: (index: number) => number, options: object = {}) {
  const partitions = indexes.map((index) => ({ index, offset: offsetOf(index), bytesMax: FETCH_BYTES }))
  const request = { waitMsMax: 0, bytesMin: 1, bytesMax: 16 * FETCH_BYTES, topics: [{ name, partitions }], ...options }
  return (await ask(wire, FETCH, request, 12)).topics.flatMap((topic) => topic.partitions)
}

/** Reads all partitions from their start until it has `count` records, including transaction markers. */
export async function readAll({ name, leaders }: Topic, count: number, options: object = {}): Promise<void> {
  const offsets = new Map<number, number>()
  let left = count
  const poll = async (leader: Leader): Promise<void> => {
    for (const { index, records } of await fetchFrom(leader, name, (at) => offsets.get(at) ?? 0, options))
      for (const batch of batchesIn(wholeBatches(records ?? Buffer.alloc(0)))) {
        offsets.set(index, readInt64(batch, BATCH_AT.baseOffset) + batch.readInt32BE(BATCH_AT.lastOffsetDelta) + 1)
        left -= batch.readInt32BE(BATCH_AT.count)
      }
  }
  while (left > 0) await Promise.all(leaders.map(poll))
  assert.equal(left, 0)
}

/** Apache Kafka may end a response in the middle of a batch. */
function wholeBatches(records: Buffer | readonly Buffer[]): Buffer {
  const bytes = Buffer.isBuffer(records) ? records : Buffer.concat(records)
  const endOf = (at: number): number => at + BATCH_AT.leaderEpoch + bytes.readInt32BE(at + BATCH_AT.length)
  let end = 0
  while (end + BATCH_AT.leaderEpoch <= bytes.length && endOf(end) <= bytes.length) end = endOf(end)
  return bytes.subarray(0, end)
}
