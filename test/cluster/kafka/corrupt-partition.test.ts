// SPDX-License-Identifier: Apache-2.0
// Flips a bit in the RocksDB tables of running nodes, inside a message of a partition that has no files of its own.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { messagesIn, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { eventually } from '../eventually.ts'
import { startKafkaCluster } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

const TOPIC = 'small'
/** Incompressible, so that a table holds it verbatim. */
const valueAt = (offset: number): string => createHash('shake256', { outputLength: 15_000 }).update(`${offset}`).digest('base64')
const MESSAGES = Array.from({ length: 16 }, (_, offset) => ({ offset, value: valueAt(offset) }))

function corrupt(directory: string, value: string): void {
  let count = 0
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.sst'))) {
    const bytes = readFileSync(join(directory, name))
    const at = bytes.indexOf(value)
    if (at < 0) continue
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at)
    writeFileSync(join(directory, name), bytes, { flag: 'r+' })
    count++
  }
  assert.ok(count > 0, 'a table has the value')
}

test('inline records that are corrupt on the leader and a follower are served and rewritten from the third replica', async (context) => {
  // The scrubber would load the intact blocks into the cache.
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { settings: ['engine.scrub_rate=0'] })
  const connect = (node: number): Promise<WireClient> => WireClient.connect(context, kafkaPortOf(node))
  let leader = 1
  const produce = (offset: number): Promise<void> =>
    eventually(async () => {
      const metadata = await (await connect(1)).call(METADATA, { topics: [{ name: TOPIC }] })
      leader = metadata.topics[0]?.partitions[0]?.leader ?? 0
      assert.ok(leader > 0)
      const partitions = [{ index: 0, records: sentBatch([valueAt(offset)], { producer: 1, sequence: offset }) }]
      const client = await connect(leader)
      const { topics } = await client.call(PRODUCE, { acks: -1, timeoutMs: 30_000, topics: [{ name: TOPIC, partitions }] }, 11)
      assert.equal(topics[0]?.partitions[0]?.error, 0)
    })
  const assertFetch = async (): Promise<void> => {
    const topics = [{ name: TOPIC, partitions: [{ index: 0, offset: 0, bytesMax: 1 << 20 }] }]
    const response = await (await connect(leader)).call(FETCH, { waitMsMax: 0, bytesMin: 0, bytesMax: 1 << 20, topics }, 12)
    const partition = response.topics[0]?.partitions[0]
    assert.equal(partition?.error, 0)
    // The other replica may not have applied the last message yet.
    const found = messagesIn(partition.records).map(({ offset, value }) => ({ offset, value }))
    assert.deepEqual(found.slice(0, MESSAGES.length), MESSAGES)
  }

  await (await connect(1)).call(CREATE_TOPICS, { topics: [{ name: TOPIC, partitionCount: 1 }] })
  for (const { offset } of MESSAGES) await produce(offset)
  // A restart moves the records from memory to tables.
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).stop()))
  await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))
  await produce(MESSAGES.length)
  for (const node of [leader, leader === 1 ? 2 : 1]) corrupt(cluster.directoryOf(node), valueAt(6))

  await assertFetch()
  const repaired = cluster.process(leader)
  await eventually(() => assert.match(repaired.stdout + repaired.stderr, /repaired corrupt records from another replica/))
  await assertFetch()

  // RocksDB cannot drop the corrupt block.
  assert.equal(await repaired.stop(), 0)
  const restarted = await cluster.spawn(leader)
  await eventually(() => assert.match(restarted.stdout + restarted.stderr, /is corrupt \(\d+\.sst/))
})
