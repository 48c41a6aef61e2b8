// SPDX-License-Identifier: Apache-2.0
// A compacted topic as a client sees it, before and after its node is killed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { until } from '../../eventually.ts'
import { startKafkaNode } from '../kafka-nodes.ts'

const TOPIC = 'settings'

/** Each message up to the end offset, as 'offset key=value'. */
async function readAll(kafka: kafkajs.Kafka, groupId: string): Promise<string[]> {
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 })
  const seen: string[] = []
  await consumer.connect()
  try {
    await consumer.subscribe({ topic: TOPIC, fromBeginning: true })
    await new Promise<void>((resolve, reject) => {
      const eachBatch = async ({ batch }: kafkajs.EachBatchPayload): Promise<void> => {
        for (const { offset, key, value } of batch.messages) seen.push(`${offset} ${key}=${value}`)
        if (batch.offsetLag() === '0') resolve()
      }
      consumer.run({ eachBatch }).catch(reject)
    })
    return seen
  } finally {
    await consumer.disconnect()
  }
}

test('the latest record of each key keeps its offset, and tombstones expire', async (context) => {
  const node = await startKafkaNode(context, { settings: ['engine.retention.check_interval=1s'] })
  const kafka = new kafkajs.Kafka({ brokers: [node.bootstrap], logLevel: kafkajs.logLevel.NOTHING, retry: { retries: 10 } })
  const admin = kafka.admin()
  const settings = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'delete.retention.ms': '1', 'min.cleanable.dirty.ratio': '0' }
  const configEntries = Object.entries(settings).map(([name, value]) => ({ name, value }))
  await admin.createTopics({ topics: [{ topic: TOPIC, numPartitions: 1, configEntries }] })
  await admin.disconnect()
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  await producer.connect()
  for (const texts of [['a=1', 'b=1', 'c=1'], ['c=2'], ['c=3', 'b', 'd=1', 'd=2'], ['d=3']]) {
    const messages = texts.map((text) => text.split('=')).map(([key = '', value = null]) => ({ key, value }))
    await producer.send({ topic: TOPIC, compression: kafkajs.CompressionTypes.GZIP, messages })
  }
  await producer.disconnect()

  const expected = ['0 a=1', '4 c=3', '8 d=3']
  let reads = 0
  const seen = await until(
    async () => {
      const records = await readAll(kafka, `look-${reads++}`)
      return records.length <= expected.length && records
    },
    { intervalMs: 500 },
  )
  assert.deepEqual(seen, expected)
  await node.process.kill()
  await node.again()
  assert.deepEqual(await readAll(kafka, 'last'), expected)
})
