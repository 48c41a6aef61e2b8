// SPDX-License-Identifier: Apache-2.0
// What clients of a broker with a 384 MiB heap see while their queue's only engine does not answer.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FieldValue } from '../../../src/protocol/amqp/codec/field-table.ts'
import { FRAME_BODY } from '../../../src/protocol/amqp/codec/frame.ts'
import { HEAP_MIB } from '../../fuzz/small-heap.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { untilMetric } from '../process-figures.ts'
import { freePort } from '../server-process.ts'
import { connectAmqp, endpointAt, openChannel } from './amqp-nodes.ts'
import { FrameClient, frame, headerFrame, methodFrame, openFrame, publishFrame } from './frame-client.ts'

const BODY = Buffer.from('body')
const CONSUME = {
  name: 'basic.consume',
  ticket: 0,
  consumerTag: '',
  noLocal: false,
  noAck: false,
  exclusive: false,
  nowait: false,
} as const

test('a queue whose engine is down', { timeout: 300_000 }, async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'] }, { settings: ['engine.stripes=1'] })
  const node = endpointAt(await freePort())
  const environment = { NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB}` }
  const broker = await cluster.spawnBroker('broker', { settings: [`amqp.port=${node.amqpPort}`], config: '' }, environment)
  await broker.untilReady()
  const connection = await connectAmqp(node)
  const channel = await openChannel(connection)
  await channel.assertQueue('jobs')
  const [plain, greedy] = [await FrameClient.open(context, node.amqpPort), await FrameClient.open(context, node.amqpPort)]
  await cluster.process(2).kill()

  await context.test('a publisher that only waits for its confirm is told of an alarm', async () => {
    const reasons: string[] = []
    connection.on('blocked', (reason) => reasons.push(reason))
    channel.sendToQueue('jobs', BODY, {}, () => {})
    plain.send(publishFrame('jobs'), headerFrame(BODY.length), frame(FRAME_BODY, 1, BODY))
    await untilMetric(broker, 'robustmq_amqp_messages_received_total', (count) => count === 2)
    await broker.reload('[limits]\nmemory_high = "1MiB"')
    assert.equal(await until(() => reasons[0]), 'low on memory')
    await broker.untilWritten('an AMQP publisher is blocked: low on memory')
    await broker.reload('')
  })

  await context.test('a publisher without confirms loses its connection', async () => {
    const { replyCode, replyText } = await plain.expect('connection.close')
    assert.match(`${replyCode} ${replyText}`, /^320 .*may not have been stored/)
  })

  await context.test('waiting requests with large arguments do not exhaust the heap', async () => {
    const tables = Array.from({ length: 26_000 }, (): FieldValue => ({ type: 'table', value: new Map() }))
    const request = methodFrame(0, { ...CONSUME, queue: 'jobs', arguments: new Map([['a', { type: 'array', value: tables }]]) })
    for (let number = 2; number < 200; number++) {
      request.writeUInt16BE(number, 1)
      greedy.send(openFrame(number), request)
    }
    await until(() => greedy.socket.destroyed || greedy.methods.some(({ name }) => name === 'connection.close'))
    await channel.assertExchange('alive', 'direct')
  })
})
