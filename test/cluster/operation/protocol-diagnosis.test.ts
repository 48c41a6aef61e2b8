// SPDX-License-Identifier: Apache-2.0
// Diagnosis and test messages for Kafka, AMQP and RocketMQ clients, asked of another node than the one that serves them.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { startClient, untilDisconnected, withoutClient } from '../rocketmq/clients.ts'
import { HOUR_MS, startSimple } from '../rocketmq/consumers.ts'
import { amqpChannel, kafkaConsumer, type ProtocolPorts, portSettings, protocolPorts } from './protocol-clients.ts'

const LOGIN = `admin.password=${PASSWORD}`

/** The codes of the causes and hints, as in 'cause:denied hint:lag'. */
async function problemsOf(api: ConnectorApi, clientId: string, topic: string): Promise<string> {
  const query = new URLSearchParams({ clientId, topic, seconds: '0' })
  const { data } = (await api.ask('GET', `/diagnosis?${query}`)) as { data: { kind: string; code: string }[] }
  return data.flatMap(({ kind, code }) => (kind === 'good' ? [] : `${kind}:${code}`)).join(' ')
}

const untilFound = (api: ConnectorApi, clientId: string, topic: string, problems: string): Promise<void> =>
  eventually(async () => assert.equal(await problemsOf(api, clientId, topic), problems), { intervalMs: 300 })

const connectionOf = async (api: ConnectorApi, protocol: string): Promise<string> =>
  ((await api.ask('GET', `/connections?protocol=${protocol}`)) as { data: { id: string }[] }).data.at(-1)?.id ?? ''

const deny = (api: ConnectorApi, topic: string) =>
  api.ask('PUT', '/rules/denied', { permission: 'deny', action: 'subscribe', topics: [topic] })

const STEPS: Readonly<Record<string, (scope: TestContext, api: ConnectorApi, ports: ProtocolPorts) => Promise<void>>> = {
  'Kafka: topic, group, assignment, offsets and ACL': async (scope, api, ports) => {
    for (const name of ['clicks', 'other']) await api.ask('POST', '/kafka/topics', { name, partitions: 1 })
    const produce = () => api.ask('POST', '/kafka/topics/clicks/messages', { payload: 'x' })
    assert.deepEqual(await produce(), { partition: 0, offset: 0 })
    const first = await kafkaConsumer(scope, ports, 'first', 'reports', 'clicks')
    await first.fetched
    await untilFound(api, 'first', 'clicks', 'hint:no-offset')
    await untilFound(api, 'first', 'Clicks', 'cause:no-topic')
    await untilFound(api, 'first', 'other', 'cause:no-subscription hint:not-published')
    await produce()
    await untilFound(api, 'first', 'clicks', '')
    first.consumer.pause([{ topic: 'clicks' }])
    await kafkaConsumer(scope, ports, 'second', 'reports', 'clicks')
    await untilFound(api, 'second', 'clicks', 'cause:no-partitions')
    await produce()
    await untilFound(api, 'first', 'clicks', 'hint:lag')
    await kafkaConsumer(scope, ports, 'second', 'reports', 'clicks')
    await untilFound(api, 'second', 'clicks', 'cause:no-partitions hint:shared-id')
    await deny(api, 'other')
    await untilFound(api, 'first', 'other', 'cause:denied hint:not-published')
  },
  'AMQP: queue, binding, consumer, prefetch and ACL': async (scope, api, ports) => {
    const channel = await amqpChannel(scope, ports, 'worker')
    await untilFound(api, 'worker', 'jobs#1', 'cause:no-queue')
    await channel.assertQueue('jobs#1')
    await untilFound(api, 'worker', 'jobs#1', 'cause:no-consumer hint:no-binding hint:not-published')
    await channel.bindQueue('jobs#1', 'amq.direct', 'job')
    await channel.prefetch(1)
    await channel.consume('jobs#1', () => {})
    const publish = (routingKey: string) => api.ask('POST', '/amqp/exchanges/amq.direct/messages', { routingKey })
    assert.deepEqual(await publish('jobs'), { routed: false, queues: [] })
    assert.deepEqual(await publish('job'), { routed: true, queues: ['jobs#1'] })
    await untilFound(api, 'worker', 'jobs#1', 'cause:prefetch-full')
    await channel.prefetch(1, true)
    await channel.assertQueue('idle')
    await channel.consume('idle', () => {})
    await untilFound(api, 'worker', 'idle', 'cause:prefetch-full hint:no-binding hint:not-published')
    const unnamed = await amqpChannel(scope, ports, undefined)
    await unnamed.consume('jobs#1', () => {})
    await untilFound(api, await connectionOf(api, 'amqp'), 'jobs#1', 'hint:shared')
    await unnamed.assertQueue('own', { exclusive: true })
    await untilFound(api, 'worker', 'own', 'cause:exclusive-queue hint:no-binding hint:not-published')
    await deny(api, '$amqp/+/queue/#')
    await untilFound(api, 'worker', 'jobs#1', 'cause:denied hint:refused')
  },
  'RocketMQ: subscription, progress and ACL': async (scope, api, ports) => {
    const consumer = await startSimple(scope, { endpoints: `127.0.0.1:${ports.rocketmq}`, topic: 'payments', awaitDuration: 20_000 })
    // The producer shares the consumer's connection.
    await startClient(scope, 'Producer', { endpoints: `127.0.0.1:${ports.rocketmq}`, topics: ['payments'] })
    const id = await connectionOf(api, 'rocketmq')
    await untilFound(api, id, 'payments', 'hint:not-published')
    await untilFound(api, id, 'refunds', 'cause:no-subscription hint:not-published')
    await untilFound(api, id, 'a/b', 'cause:no-topic')
    await api.ask('POST', '/publish', { topic: 'payments', payload: 'x', qos: 1 })
    await untilFound(api, id, 'payments', 'hint:lag')
    const messages = await consumer.receive(1, HOUR_MS)
    await untilFound(api, id, 'payments', 'hint:in-flight')
    for (const message of messages) await consumer.ack(message)
    await deny(api, '$rocketmq/group/payments')
    await untilFound(api, id, 'payments', 'cause:denied')
  },
  'test messages are exempt from ACLs, but not from schemas and alarms': async (_scope, api) => {
    await api.ask('PUT', '/rules/denied', { permission: 'deny', action: 'all' })
    await api.ask('POST', '/schemas/number', { type: 'json', schema: '{"type": "number"}' })
    await api.ask('POST', '/kafka/topics', { name: 'typed', partitions: 1 })
    const senders = [
      (payload: string) => api.ask('POST', '/kafka/topics/typed/messages', { payload }),
      (payload: string) => api.ask('POST', '/amqp/exchanges/amq.topic/messages', { routingKey: 'typed', payload }),
    ]
    const untilRefused = async (payload: string, problem: RegExp): Promise<void> => {
      for (const send of senders) await eventually(() => assert.rejects(send(payload), problem), { intervalMs: 300 })
    }
    for (const action of ['reject', 'drop']) {
      await api.ask('PUT', '/topic-settings/typed', { settings: { filter: 'typed', schema: 'number', on_invalid: action } })
      await untilRefused('"text"', / 400 .*number/)
    }
    for (const send of senders) await send('7')
    await api.ask('PUT', '/topic-settings/typed', { settings: { filter: 'typed', schema: 'number', on_invalid: 'dead-letter' } })
    await eventually(async () => assert.match(JSON.stringify(await senders[0]?.('"text"')), /"deadLetter":.*number/))
    await assert.rejects(api.ask('POST', '/kafka/topics/typed/messages', { partition: 1 }), / 404 /)
    await assert.rejects(api.ask('POST', '/amqp/queues/absent/messages', {}), / 404 /)
    await api.ask('PATCH', '/config', { values: { 'limits.disk_free_min': '1000000GiB' } })
    await untilRefused('7', / 429 .*disk space/)
  },
}

test('a client of a broker-only node', { skip: withoutClient }, async (context) => {
  const ports = await protocolPorts()
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,broker,engine'] }, { settings: [LOGIN] })
  const broker = await cluster.spawnBroker('edge', { settings: [LOGIN, ...portSettings(ports)] })
  await broker.untilReady()
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  for (const [name, step] of Object.entries(STEPS)) await context.test(name, (scope) => step(scope, api, ports))
  await untilDisconnected(broker)
})
