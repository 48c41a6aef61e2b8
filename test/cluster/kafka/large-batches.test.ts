// SPDX-License-Identifier: Apache-2.0
// Batches too costly to unpack in one event-loop turn still reach every kind of subscriber, once and in order.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { LIST_OFFSETS } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { gzipped } from '../../unit/protocol/kafka/record/dense-batches.ts'
import { SENT_MS, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { until } from '../eventually.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

test('large compressed batches between small ones', async (context) => {
  const node = await startKafkaNode(context)
  const wire = await WireClient.connect(context, node.kafkaPort)
  await wire.call(CREATE_TOPICS, { topics: [{ name: 'bulk' }] })
  const subscriptions = [
    ['bulk', 0],
    ['bulk', 1],
    ['$share/zero/bulk', 0],
    ['$share/one/bulk', 1],
  ] as const
  const received = await Promise.all(
    subscriptions.map(async ([filter, qos]) => {
      const client = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { reconnectPeriod: 0 })
      context.after(() => void client.end(true))
      const values: string[] = []
      client.on('message', (_topic, payload) => values.push(payload.toString()))
      await client.subscribeAsync(filter, { qos })
      return values
    }),
  )
  const sent: string[] = []
  const produce = (count: number) => {
    // The bulk is in the keys, which MQTT 3.1.1 does not carry, so no QoS 0 message is dropped for a full socket.
    const messages = Array.from({ length: count }, (_, at) => ({
      key: 'k'.repeat(5000),
      value: String(sent.length + at),
      timeMs: SENT_MS + sent.length + at,
    }))
    sent.push(...messages.map(({ value }) => value))
    return wire.call(PRODUCE, {
      acks: -1,
      timeoutMs: 60_000,
      topics: [{ name: 'bulk', partitions: [{ index: 0, records: gzipped(sentBatch(messages)) }] }],
    })
  }

  for (const counts of [[3, 2000, 3, 500, 1], [2]]) {
    await Promise.all(counts.map(produce))
    await until(async () => received.every(({ length }) => length >= sent.length), { what: 'subscribers miss messages' })
  }

  for (const values of received) assert.deepEqual(values, sent)
  const { topics } = await wire.call(LIST_OFFSETS, { topics: [{ name: 'bulk', partitions: [{ index: 0, timeMs: SENT_MS + 1900 }] }] })
  assert.equal(topics[0]?.partitions[0]?.offset, 1900)

  await context.test('a small request does not overtake one with many batches', async () => {
    const offsetOf = async (count: number) => {
      const partitions = new Array(count).fill({ index: 0, records: sentBatch(['x']) })
      return (await wire.call(PRODUCE, { acks: -1, timeoutMs: 60_000, topics: [{ name: 'bulk', partitions }] })).topics[0]?.partitions[0]
        ?.baseOffset
    }
    assert.deepEqual(
      await Promise.all([1100, 1, 1].map(offsetOf)),
      [0, 1100, 1101].map((delta) => sent.length + delta),
    )
  })

  await context.test('during unpacking, a new QoS 0 subscriber gets no earlier message and one that resubscribes misses none', async () => {
    const connect = async () => {
      const client = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { reconnectPeriod: 0 })
      context.after(() => void client.end(true))
      const values: string[] = []
      client.on('message', (_topic, payload) => values.push(payload.toString()))
      return { values, subscribe: () => client.subscribeAsync('bulk', { qos: 0 }) }
    }
    const [early, late] = await Promise.all([connect(), connect()])
    await early.subscribe()
    const from = sent.length
    await Promise.all([2000, 2000, 1].map(produce))

    await Promise.all([early.subscribe(), late.subscribe()])
    await produce(2)

    await until(async () => [early, late].every(({ values }) => values.at(-1) === sent.at(-1)), { what: 'the last message is missing' })
    assert.deepEqual(late.values, sent.slice(-2))
    assert.deepEqual(early.values, sent.slice(from))
  })
})
