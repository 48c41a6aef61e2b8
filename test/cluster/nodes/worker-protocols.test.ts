// SPDX-License-Identifier: Apache-2.0
// AMQP, Kafka and RocketMQ clients on a node with workers.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { connectAmqp, openChannel, startAmqpNode } from '../amqp/amqp-nodes.ts'
import { eventually, until } from '../eventually.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { childrenOf, connectionsByProcess } from '../process-figures.ts'
import { startClient, startRocketmqNode, untilDisconnected, withoutClient } from '../rocketmq/clients.ts'
import { startSimple, summaryOf, take } from '../rocketmq/consumers.ts'
import { freePortsFrom } from '../server-process.ts'

const linuxOnly = process.platform === 'linux' ? false : 'the processes of a node are found by /proc'

const twoWorkers = async (): Promise<readonly string[]> => ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`]

test("AMQP clients share the workers, and a killed worker's unacknowledged messages are requeued", { skip: linuxOnly }, async (context) => {
  const node = await startAmqpNode(context, { settings: await twoWorkers() })
  const channels = [await openChannel(await connectAmqp(node)), await openChannel(await connectAmqp(node))] as const
  assert.deepEqual(await connectionsByProcess(node.process, 'amqp'), [0, 1, 1])
  await channels[0].assertQueue('work')
  const received: string[][] = [[], []]
  const closed = new Set<number>()
  for (const [at, channel] of channels.entries()) {
    channel.once('close', () => closed.add(at))
    await channel.consume('work', (message) => received[at]?.push(String(message?.content)))
  }
  const sent = Array.from({ length: 20 }, (_, at) => `message ${at}`)
  for (const [at, text] of sent.entries()) channels[at % 2]?.sendToQueue('work', Buffer.from(text))
  await eventually(async () => assert.deepEqual(received.flat().sort(), sent.toSorted()))
  assert.ok(received.every((texts) => texts.length > 0))

  process.kill(childrenOf(node.process)[0] as number, 'SIGKILL')
  await until(() => closed.size === 1)
  await eventually(async () => assert.deepEqual(received[closed.has(0) ? 1 : 0]?.toSorted(), sent.toSorted()))
  assert.equal(await node.process.stop(), 0)
})

test('workers lead the Kafka partitions, and groups and transactions survive their deaths', { skip: linuxOnly }, async (context) => {
  const port = await freePortsFrom(3)
  const kafka = [`kafka.port=${port}`, 'kafka.worker_port_step=1', 'kafka.default_partitions=4']
  const node = await startKafkaNode(context, { settings: [...(await twoWorkers()), ...kafka] })
  const bootstrap = `127.0.0.1:${port}`
  const wire = await WireClient.connect(context, port)
  const untilSpread = (): Promise<void> =>
    eventually(async () => {
      const { brokers, topics } = await wire.call(METADATA, { topics: [{ name: 'orders' }] })
      const leaderPorts = topics[0]?.partitions.map(({ leader }) => brokers.find(({ nodeId }) => nodeId === leader)?.port)
      assert.deepEqual([brokers.length, leaderPorts?.sort()], [3, [port + 1, port + 1, port + 2, port + 2]])
    })
  const produceAndConsume = async (round: string): Promise<void> => {
    const sent = Array.from({ length: 40 }, (_, at) => `${round}-${at}`)
    await runKcat(bootstrap, `-P -t orders -K : -X transactional.id=writer`, sent.map((text) => `${text}:${text}\n`).join(''))
    assert.deepEqual((await runKcat(bootstrap, '-G readers -X auto.offset.reset=earliest -e -q orders')).sort(), sent.sort())
  }
  await untilSpread()
  await produceAndConsume('before')
  await untilSpread()

  const killed = childrenOf(node.process)
  for (const pid of killed) process.kill(pid, 'SIGKILL')
  await produceAndConsume('after')
  await untilSpread()
  assert.equal(await node.process.stop(), 0)
})

test('workers serve RocketMQ clients', { skip: withoutClient }, async (context) => {
  const node = await startRocketmqNode(context, { settings: await twoWorkers() })
  await context.test('with the official client', async (scope) => {
    const { endpoints } = node
    const producer = await startClient(scope, 'Producer', { endpoints })
    const consumer = await startSimple(scope, { endpoints, topic: 'orders' })
    for (const text of ['first', 'second']) await producer.send({ topic: 'orders', body: Buffer.from(text), messageGroup: 'one' })
    for (const text of ['first', 'second']) {
      const messages = await take(consumer)
      assert.equal(summaryOf(messages), `${text}#1`)
      await consumer.ack(messages[0])
    }
    const [main, ...workers] = await connectionsByProcess(node.process, 'rocketmq')
    assert.deepEqual([main, workers.reduce((sum, count) => sum + count) > 0], [0, true])
  })
  await untilDisconnected(node.process)
})
