// SPDX-License-Identifier: Apache-2.0
// Topics and group configs for the tests of share groups. A group has the name of its topic.
import assert from 'node:assert/strict'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { DESCRIBE_SHARE_GROUP_OFFSETS } from '../../../src/protocol/kafka/share/share-api.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import type { WireClient } from './wire-client.ts'

export async function configure(wire: WireClient, name: string, values: Record<string, string | number>): Promise<number | undefined> {
  const settings = Object.entries(values).map(([key, value]) => ({ name: `share.${key}`, operation: 0, value: String(value) }))
  return (await wire.call(INCREMENTAL_ALTER_CONFIGS, { resources: [{ type: 32, name, settings }] })).resources[0]?.error
}

/** Each string is a batch with one record per letter. Both cases of a letter have the same key. */
export async function produceTo(wire: WireClient, name: string, index: number, ...batches: readonly string[]): Promise<void> {
  for (const batch of batches) {
    const topics = [{ name, partitions: [{ index, records: sentBatch([...batch].map((value) => ({ key: value.toLowerCase(), value }))) }] }]
    assert.equal((await wire.call(PRODUCE, { acks: -1, timeoutMs: 60_000, topics })).topics[0]?.partitions[0]?.error, 0)
  }
}

export const produce = (wire: WireClient, name: string, ...batches: readonly string[]): Promise<void> =>
  produceTo(wire, name, 0, ...batches)

export async function prepare(wire: WireClient, name: string, batches: readonly string[], values = {}): Promise<void> {
  await wire.call(CREATE_TOPICS, { topics: [{ name }] })
  const patient = { 'auto.offset.reset': 'earliest', 'record.lock.duration.ms': 600_000, 'session.timeout.ms': 600_000 }
  assert.equal(await configure(wire, name, { ...patient, ...values }), 0)
  await produce(wire, name, ...batches)
}

export async function startAndLag(wire: WireClient, groupId: string): Promise<number[]> {
  const { groups } = await wire.call(DESCRIBE_SHARE_GROUP_OFFSETS, { groups: [{ groupId, topics: null }] })
  return groups[0]?.topics[0]?.partitions.flatMap(({ offset, lag }) => [offset, lag]) ?? []
}
