// SPDX-License-Identifier: Apache-2.0
// Every kind of reader sees exactly the committed records, on a log's host and on a broker-only node.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { FETCH, LIST_OFFSETS } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { Client } from '../../conformance/harness/client.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { runKcat } from './kcat.ts'
import { WireClient } from './wire-client.ts'

const topic = 'orders'
const COMMITTED = ['v-first', 'v-plain', 'v-committed', 'v-retried', 'v-last']

test('aborted and undecided records reach only read-uncommitted Kafka consumers', async (context) => {
  const [hostPort, brokerPort, amqpPort] = [await freePort(), await freePort(), await freePort()]
  const settings = (port: number): string[] => [`admin.password=${PASSWORD}`, 'engine.stripes=1', `kafka.port=${port}`]
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,engine,broker'] }, { settings: settings(hostPort) })
  const broker = await cluster.spawnBroker('broker', { settings: [...settings(brokerPort), `amqp.port=${amqpPort}`] })
  await broker.untilReady()
  const nodes = [cluster.process(1), broker]
  const api = await ConnectorApi.login(broker.httpPort)
  const searched = async () => JSON.stringify(await api.ask('GET', `/messages?topic=${topic}&order=oldest`)).match(/v-\w+/g)

  const bootstrap = `127.0.0.1:${brokerPort}`
  const kafka = new kafkajs.Kafka({
    brokers: [bootstrap],
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 60_000,
    retry: { retries: 10 },
  })
  const producerOf = async (config: kafkajs.ProducerConfig = {}): Promise<kafkajs.Producer> => {
    const producer = kafka.producer(config)
    context.after(() => producer.disconnect())
    await producer.connect()
    return producer
  }
  const send = (sender: Pick<kafkajs.Producer, 'send'>, value: string, timestamp = '2000') =>
    sender.send({ topic, messages: [{ value, partition: 0, timestamp }] })

  const connect = async ({ port }: ServerProcess, clientId: string): Promise<Client> => {
    const client = await Client.open(port, 4)
    context.after(() => client.destroy())
    await client.connect({ clientId, cleanStart: false })
    return client
  }
  const subscribe = async (node: ServerProcess, clientId: string, filter = topic, qos = 1): Promise<Client> => {
    const client = await connect(node, clientId)
    await client.subscribe(filter, qos)
    return client
  }
  const live: Client[] = []
  for (const [at, node] of nodes.entries()) {
    live.push(await subscribe(node, `qos0-${at}`, topic, 0), await subscribe(node, `qos1-${at}`))
    live.push(await subscribe(node, `shared-${at}`, `$share/${at}/${topic}`))
  }
  await (await subscribe(broker, 'offline')).disconnect()

  const queued: string[] = []
  const channel = await openChannel(await connectAmqp(endpointAt(amqpPort)))
  await channel.assertQueue('copies')
  await channel.bindQueue('copies', 'amq.topic', topic)
  await channel.consume('copies', (message) => void queued.push(String(message?.content)), { noAck: true })

  const posted: string[] = []
  const sink = createServer((request, response) => {
    void text(request).then((body) => {
      posted.push(body)
      response.writeHead(204).end()
    })
  })
  context.after(() => void sink.close())
  await once(sink.listen(0, '127.0.0.1'), 'listening')
  await api.set('hook', {
    type: 'http',
    filter: topic,
    start: 'earliest',
    url: `http://127.0.0.1:${(sink.address() as AddressInfo).port}/`,
  })

  const [plain, one, two] = [await producerOf(), await producerOf({ transactionalId: 'one' }), await producerOf({ transactionalId: 'two' })]
  await send(plain, 'v-first', '1000')
  const [aborted, committed] = [await one.transaction(), await two.transaction()]
  await send(aborted, 'v-aborted')
  await send(plain, 'v-plain')
  await send(committed, 'v-committed')

  for (const port of [hostPort, brokerPort]) {
    const wire = await WireClient.connect(context, port)
    const offsetAt = async (isolation: number, timeMs: number) =>
      (await wire.call(LIST_OFFSETS, { isolation, topics: [{ name: topic, partitions: [{ index: 0, timeMs }] }] })).topics[0]?.partitions[0]
        ?.offset
    assert.deepEqual([await offsetAt(0, -1), await offsetAt(1, -1), await offsetAt(0, 2000), await offsetAt(1, 2000)], [4, 1, 1, -1])
    const topics = [{ name: topic, partitions: [{ index: 0, offset: 0, bytesMax: 1 << 20 }] }]
    const fetched = await wire.call(FETCH, { isolation: 1, waitMsMax: 0, bytesMin: 0, bytesMax: 1 << 20, topics }, 12)
    const { lastStableOffset, highWatermark, records } = fetched.topics[0]?.partitions[0] ?? {}
    assert.deepEqual([lastStableOffset, highWatermark, String(records).match(/v-\w+/g)], [1, 4, ['v-first']])
  }
  assert.deepEqual(await searched(), ['v-first'])
  await eventually(async () => {
    const { lag } = (await api.ask('GET', '/connectors/hook')) as { readonly lag: { readonly records: number; readonly seconds: number } }
    assert.deepEqual([lag.records, lag.seconds > 0], [3, true])
  })
  const late = await subscribe(broker, 'late')

  await committed.commit()
  await aborted.abort()
  const retried = await one.transaction()
  await send(retried, 'v-retried')
  await retried.commit()
  await send(plain, 'v-last')

  const received = async (client: Client) => (await client.receiveUntil('v-last')).map(({ payload }) => payload)
  for (const client of [...live, await connect(broker, 'offline')]) assert.deepEqual(await received(client), COMMITTED)
  assert.deepEqual(await received(late), COMMITTED.slice(1))
  assert.deepEqual(await searched(), COMMITTED)
  await eventually(() => assert.deepEqual(posted.join().match(/v-\w+/g), COMMITTED))
  const consume = (level: string) => runKcat(bootstrap, `-C -t ${topic} -p 0 -e -q -X isolation.level=${level}`)
  assert.deepEqual(await consume('read_committed'), COMMITTED)
  assert.deepEqual(await consume('read_uncommitted'), COMMITTED.toSpliced(1, 0, 'v-aborted'))
  await eventually(() => assert.deepEqual(queued, COMMITTED))

  await context.test('a backup keeps aborted and open transactions hidden', async (step) => {
    const open = await two.transaction()
    await send(open, 'v-open')
    await send(plain, 'v-delayed')
    const [file, directory] = [`${temporaryDirectory(step)}/backup`, temporaryDirectory(step)]
    for (const words of [
      ['ctl', 'backup', file, '--set', `data_path=${cluster.directoryOf(1)}`, '--set', `http_port=${cluster.process(1).httpPort}`],
      ['restore', file, '--set', `data_path=${directory}`],
    ]) {
      const command = await ServerProcess.run(words)
      assert.equal(await command.exited, 0, command.stderr)
    }
    await open.abort()
    const restored = await startKafkaNode(step, { directory })
    await runKcat(restored.bootstrap, `-P -t ${topic} -p 0 -X transactional.id=two`, 'v-restored\n')
    await eventually(async () =>
      assert.deepEqual(await runKcat(restored.bootstrap, `-C -t ${topic} -p 0 -e -q`), [...COMMITTED, 'v-delayed', 'v-restored']),
    )
  })

  await context.test('subscribers get interleaved transactions once and in log order', async () => {
    await Promise.all(
      [one, two].map(async (producer, id) => {
        for (let round = 0; round < 15; round++) {
          const transaction = await producer.transaction()
          for (const part of [0, 1]) {
            const messages = Array.from({ length: 10 }, (_, at) => ({ value: `${id}.${round}.${part}.${at}`, partition: 0 }))
            await transaction.send({ topic, messages })
          }
          await (round % 3 === id ? transaction.abort() : transaction.commit())
        }
      }),
    )
    await send(plain, 'v-last')
    const all = await Promise.all(live.map(received))
    const expected = (await consume('read_committed')).slice(COMMITTED.length)
    assert.equal(expected.length, 2 * 10 * 20 + 2)
    for (const values of all) assert.deepEqual(values, expected)
  })
})
