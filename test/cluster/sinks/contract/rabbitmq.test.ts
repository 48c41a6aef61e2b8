// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from 'amqplib'
import { RABBITMQ_SINK } from '../../../../src/connector/sink/rabbitmq/rabbitmq-sink.ts'
import { until } from '../../eventually.ts'
import { startRabbitmq } from '../message-servers.ts'
import { openSink, recordAt, writeWithRetry } from '../open-sink.ts'
import type { DestinationOptions } from './adapter.ts'
import { consumeAmqp } from './message-clients.ts'
import { sinkContract } from './sink-contract.ts'

test('the RabbitMQ sink keeps the contract', async (context) => {
  const server = await startRabbitmq(context, ['max_message_size = 4096'])
  if (server === undefined) return
  const urlOf = (port: number): string => `amqp://guest:guest@127.0.0.1:${port}`
  const url = urlOf(server.port)
  const channel = await (await connect(url, {})).on('error', () => undefined).createConfirmChannel()
  const get = (queue: string) => channel.get(queue, { noAck: true })
  const destination = async ({ name, port }: DestinationOptions, limits = {}) => {
    await channel.assertQueue(name, { durable: true, arguments: limits })
    const bodies: Buffer[] = []
    const read = async (): Promise<Buffer[]> => {
      for (let message = await get(name); message !== false; message = await get(name)) bodies.push(message.content)
      return bodies
    }
    return { settings: { url: urlOf(port), queue: name }, read }
  }

  await sinkContract(context, {
    type: RABBITMQ_SINK,
    port: server.port,
    destination,
    messages: async (options) => ({ ...(await destination(options)), read: await consumeAmqp(channel, options.name) }),
    expected: ({ bytes }) => bytes,
    deduplicates: false,
    shortTimeout: { timeout: '1s' },
    columns: { omitted: 'a message body has no types' },
    poison: async (options) => {
      const { read } = await destination(options)
      await channel.bindQueue(options.name, 'amq.topic', '*')
      return { settings: { url, exchange: 'amq.topic', routing_key: '${payload.v}' }, read, payload: '{"v":"a.b"}', reason: /NO_ROUTE/ }
    },
    // The queue is shorter than the batch.
    throttled: async (options) => {
      const queue = await destination(options, { 'x-max-length': 2, 'x-overflow': 'reject-publish' })
      return { ...queue, release: () => until(async () => new Set((await queue.read()).map(String)).size === 4) }
    },
  })

  await context.test('an oversized message does not fail a concurrent write', async (at) => {
    const sink = await openSink(at, RABBITMQ_SINK, { url })
    const outcomes = await Promise.all([sink.write([recordAt(1, 'x'.repeat(5000))]), sink.write([recordAt(2)])])
    assert.deepEqual(
      outcomes.map(({ kind }) => kind),
      ['refused', 'done'],
    )
  })

  await context.test('properties that AMQP cannot carry are refused, and repeated ones are kept', async (at) => {
    const sink = await openSink(at, RABBITMQ_SINK, { url, queue: 'headers' })
    const cases = [
      { contentType: 'x'.repeat(256) },
      { userProperties: [['é'.repeat(128), 'x']] },
      { userProperties: [['CC', 'other']] },
      { userProperties: [['note', 'x'.repeat(65_535)]] },
      {
        userProperties: [
          ['unit', 'K'],
          ['unit', 'C'],
        ],
      },
    ] as const
    const outcome = await writeWithRetry(
      sink,
      cases.map((properties, position) => recordAt(position, 'x', { properties })),
    )
    assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [0, 1, 2, 3])
    const message = await get('headers')
    assert.deepEqual(message && { ...message.properties.headers }, { unit: ['K', 'C'], topic: 'plant/1' })
  })
})
