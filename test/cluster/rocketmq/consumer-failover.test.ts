// SPDX-License-Identifier: Apache-2.0
// Consumer groups while nodes are killed, and after a restore.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { ctl } from '../amqp/admin-calls.ts'
import { ConnectorApi } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { untilMetric } from '../process-figures.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { type MessageView, type SimpleConsumer, startClient, startRocketmqNode, untilDisconnected, withoutClient } from './clients.ts'
import { ADMIN, connectMqtt, HOUR_MS, startPush, startSimple, summaryOf, take, untilLag } from './consumers.ts'

const MESSAGE_GROUPS = ['a', 'b', 'c', 'd']
/** Per message group. Sending is faster than ordered consumption. */
const BACKLOG_MAX = 10
const topic = 'orders'

/** A TCP load balancer that stays with one broker until it refuses a connection. Resolves with its address. */
async function startBalancer(scope: TestScope, ports: readonly number[]): Promise<string> {
  let current = 0
  const listener = createServer({ noDelay: true }, (client) => {
    const at = current
    const broker = connect({ host: '127.0.0.1', port: ports[at] as number, noDelay: true })
    broker.on('error', () => {
      current = (at + 1) % ports.length
    })
    broker.on('close', () => client.destroy())
    client.on('error', () => {}).on('close', () => broker.destroy())
    client.pipe(broker).pipe(client)
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  scope.after(() => void listener.close())
  return `127.0.0.1:${(listener.address() as AddressInfo).port}`
}

const succeeds = (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => true,
    () => false,
  )

/** The numbers of one message group, without immediate repetitions, which retries may cause. */
const sequenceOf = (deliveries: readonly MessageView[], group: string): readonly number[] =>
  deliveries
    .flatMap(({ messageGroup, body }) => (messageGroup === group ? Number(String(body)) : []))
    .filter((number, at, all) => number !== all[at - 1])

test('acknowledgements, leases, attempts, order and settings are durable', { skip: withoutClient }, async (context) => {
  const node = await startRocketmqNode(context, { settings: [ADMIN] })
  const [backup, directory] = [`${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]

  await context.test('across a kill', async (scope) => {
    const { endpoints } = node
    await ctl(node.process.httpPort, 'rocketmq-groups', 'update', topic, '--attempts-max', '7')
    const mqtt = await connectMqtt(scope, node.process)
    for (const body of ['a1', 'b1', 'c1', 'b2', 'c2'])
      await mqtt.publishAsync(topic, body, { qos: 1, properties: { userProperties: { 'rocketmq.group': body.charAt(0) } } })
    await mqtt.endAsync()
    const consumer = await startSimple(scope, { endpoints, topic })
    const [a1, b1 = assert.fail(), c1 = assert.fail()] = await take(consumer, 3)
    await consumer.ack(a1)
    await consumer.changeInvisibleDuration(c1, 0)
    await ctl(node.process.httpPort, 'backup', backup)
    await node.process.kill()
    await node.restart()
    await untilMetric(node.process, 'robustmq_rocketmq_consumers', (count) => count === 1)
    assert.equal(summaryOf([...(await take(consumer)), ...(await consumer.receive(10, HOUR_MS))]), 'c1#2')
    await consumer.ack(b1)
    assert.equal(summaryOf(await take(consumer)), 'b2#1')
  })

  const restore = await ServerProcess.run(['restore', backup, '--set', `data_path=${directory}`])
  assert.equal(await restore.exited, 0, restore.stderr)
  const { endpoints, process } = await startRocketmqNode(context, { directory, settings: [ADMIN] })
  await context.test('in a restored backup', async (scope) => {
    await untilLag(await ConnectorApi.login(process.httpPort), topic, 4, 2)
    assert.match(await ctl(process.httpPort, 'rocketmq-groups', 'show', topic), /attempts.?max\W+7/i)
    const consumer = await startSimple(scope, { endpoints, topic })
    const [c1] = await take(consumer)
    await consumer.ack(c1)
    assert.equal(summaryOf([c1, ...(await consumer.receive(10, HOUR_MS))]), 'c1#2 c2#1')
  })
  await untilDisconnected(process)
})

test('three nodes', { skip: withoutClient }, async (context) => {
  const ports = [await freePort(), await freePort(), await freePort()]
  const cluster = await MetaCluster.start(context, {
    settingsOf: (id) => [ADMIN, 'roles=meta,broker,engine', `rocketmq.port=${ports[id - 1]}`],
  })
  // The two addresses start at different brokers, and each moves on to the next node to be killed.
  const addresses = [await startBalancer(context, ports), await startBalancer(context, [...ports.slice(1), ...ports.slice(0, 1)])]

  await context.test('nothing acknowledged is lost or reordered while each is killed', async (scope) => {
    const sent = new Map(MESSAGE_GROUPS.map((group) => [group, 0]))
    const deliveries = { push: [] as MessageView[], simple: [] as MessageView[] }
    /** By offset: the number of deliveries when the message was first acknowledged. */
    const acknowledged = new Map<number, number>()
    const loops: Promise<void>[] = []
    const running = { producers: true, consumers: true }
    scope.after(async () => {
      running.producers = running.consumers = false
      await Promise.allSettled(loops)
    })
    const producer = await startClient(scope, 'Producer', { endpoints: addresses[0] })
    const produce = async (messageGroup: string): Promise<void> => {
      for (let number = 0; running.producers; sent.set(messageGroup, ++number)) {
        await until(
          () => !running.producers || Object.values(deliveries).every((all) => number < sequenceOf(all, messageGroup).length + BACKLOG_MAX),
        )
        await until(() => succeeds(producer.send({ topic, messageGroup, body: Buffer.from(String(number)) })))
      }
    }
    const consume = async (consumer: SimpleConsumer): Promise<void> => {
      while (running.consumers) {
        const messages = await until(() => consumer.receive(8, 5000).catch(() => undefined))
        deliveries.simple.push(...messages)
        const ack = async (one: MessageView) =>
          (await succeeds(consumer.ack(one))) && !acknowledged.has(one.offset) && acknowledged.set(one.offset, deliveries.simple.length)
        await Promise.all(messages.map(ack))
      }
    }
    for (const endpoints of addresses) {
      await startPush(scope, { endpoints, topic, group: 'push' }, (message) => deliveries.push.push(message) > 0)
      loops.push(consume(await startSimple(scope, { endpoints, topic, group: 'simple', awaitDuration: 1000 })))
    }
    const producers = MESSAGE_GROUPS.map(produce)
    loops.push(...producers)
    const progress = (): readonly number[] =>
      Object.values(deliveries).flatMap((messages) => MESSAGE_GROUPS.map((group) => sequenceOf(messages, group).length))
    const untilProgress = async (): Promise<void> => {
      const before = progress()
      await until(() => progress().every((count, at) => count > (before[at] as number) + 20), {
        what: () => `progress from ${before} to ${progress()}`,
      })
    }

    for (const id of [1, 2, 3]) {
      await untilProgress()
      await cluster.process(id).kill()
      const killedMs = Date.now()
      await untilProgress()
      scope.diagnostic(`all message groups resumed ${Date.now() - killedMs} ms after node ${id} was killed`)
      await (await cluster.spawn(id)).untilReady()
    }
    running.producers = false
    await Promise.all(producers)

    const api = await ConnectorApi.login(cluster.process(1).httpPort)
    for (const [name, messages] of Object.entries(deliveries)) {
      for (const [group, count] of sent) {
        await until(() => sequenceOf(messages, group).at(-1) === count - 1)
        assert.deepEqual(sequenceOf(messages, group), [...Array(count).keys()], `${name} consumers, message group ${group}`)
      }
      await untilLag(api, name, 0, 0)
    }
    const redelivered = deliveries.simple.filter(({ offset }, at) => at >= (acknowledged.get(offset) ?? Number.POSITIVE_INFINITY))
    assert.equal(summaryOf(redelivered), '', 'delivered again after the acknowledgement was answered')
    scope.diagnostic(`sent ${[...sent.values()]}`)
  })
  for (const id of [1, 2, 3]) await untilDisconnected(cluster.process(id))
})
