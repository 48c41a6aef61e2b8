// SPDX-License-Identifier: Apache-2.0
// On a topic with a schema, every kind of reader gets exactly the valid records, also from batches that lost some or all of theirs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { linesOf, runKcat } from './kcat.ts'
import { prepare } from './share-setup.ts'
import { WireClient } from './wire-client.ts'
import { WireShareConsumer } from './wire-share-consumer.ts'

const topicWith = (name: string, action: string): string => `[[topic]]\nfilter = "${name}"\nschema = "number"\non_invalid = "${action}"\n`
const VALID = ['1', '2', '3', '4']
/** Fetches one batch at a time, so that a gap can fill a whole response. */
const KAFKA_PYTHON = `
import itertools, sys, kafka
consumer = kafka.KafkaConsumer('readings', bootstrap_servers=sys.argv[1], auto_offset_reset='earliest', max_partition_fetch_bytes=1, consumer_timeout_ms=60000)
for record in itertools.islice(consumer, 4): print(record.value.decode())`

test('invalid records are refused or dead-lettered, and their neighbours keep their offsets', async (context) => {
  const node = await startKafkaNode(context, {
    config: topicWith('readings', 'dead-letter') + topicWith('strict', 'reject'),
    settings: ['kafka.cluster_admins=ANONYMOUS', `admin.password=${PASSWORD}`],
  })
  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('POST', '/schemas/number', { type: 'json', schema: '{"type": "number"}' })
  const wire = await WireClient.connect(context, node.kafkaPort)
  await prepare(wire, 'readings', [])
  const kafka = new kafkajs.Kafka({ brokers: [node.bootstrap], logLevel: kafkajs.logLevel.NOTHING, connectionTimeout: 60_000 })
  const producer = kafka.producer({ idempotent: true })
  await producer.connect()
  const send = (topic: string, values: readonly string[], compression = kafkajs.CompressionTypes.None) =>
    producer.send({ topic, compression, messages: values.map((value) => ({ key: `k${value}`, value })) })
  await send('readings', ['a', '1', 'b', '2', 'c'], kafkajs.CompressionTypes.GZIP)
  await send('readings', ['d', 'e'])
  await send('readings', ['3', '4'])
  await send('readings', ['f'])
  await assert.rejects(send('strict', ['1', 'a']), /validation|INVALID_RECORD/)
  await producer.disconnect()

  const stored = async (topic: string) =>
    ((await api.ask('GET', `/messages?topic=${topic}&order=oldest`)) as { data: { payload: string }[] }).data
  assert.deepEqual(
    (await stored('readings')).map(({ payload }) => payload),
    VALID,
  )
  assert.deepEqual(await stored('strict'), [])
  const letters = await stored('$dlq/schema/number')
  assert.deepEqual(
    letters.map(({ payload }) => payload),
    [...'abcdef'],
  )
  assert.match(JSON.stringify(letters[0]), /kafka\.key\W+(value\W+)?ka/)
  const member = await new WireShareConsumer(wire, 'readings', 'one').join()
  assert.deepEqual((await member.fetch()).match(/\b\d(?=1)/g), VALID)

  await node.process.kill()
  await node.again()
  assert.deepEqual(await runKcat(node.bootstrap, '-C -t readings -e -f %o=%s\\n'), ['1=1', '3=2', '7=3', '8=4'])
  const consumer = kafka.consumer({ groupId: 'g', maxBytesPerPartition: 1, maxWaitTimeInMs: 50 })
  const consumed: string[] = []
  await consumer.subscribe({ topic: 'readings', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void consumed.push(String(message.value)) })
  await eventually(() => assert.deepEqual(consumed, VALID)).finally(() => consumer.disconnect())
  assert.deepEqual(await linesOf('/usr/bin/python3', ['-c', KAFKA_PYTHON, node.bootstrap]), VALID)
})
