// SPDX-License-Identifier: Apache-2.0
// The official client's simple and push consumers, on one node and with split roles.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { MqttClient } from 'mqtt'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, type TestScope } from '../server-process.ts'
import {
  type Producer,
  type RocketmqNode,
  type SentMessage,
  startClient,
  startRocketmqNode,
  untilDisconnected,
  withoutClient,
} from './clients.ts'
import { ADMIN, assertFields, connectMqtt, HOUR_MS, runProgram, startPush, startSimple, summaryOf, take, untilLag } from './consumers.ts'

const CONFIG = `
security.acl = [{ permission = "deny", action = "subscribe", topics = ["private/#", "$rocketmq/group/reserved"] }]
rocketmq.topic = [{ name = "alias", filter = "private/a" }, { name = "plant", filter = "plant/+" }]
`
const FILTER_SQL = 2
const ALL_BYTES = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))

type Broker = Pick<RocketmqNode, 'process' | 'endpoints'>

interface Fixture {
  readonly scope: TestScope
  readonly endpoints: string
  /** Also the name of the group. */
  readonly topic: string
  readonly producer: Producer
  readonly mqtt: MqttClient
  readonly api: ConnectorApi
  send(body: string, fields?: Partial<SentMessage>): Promise<{ messageId: string }>
}

/** Publishes the numbers below `count`, in order. */
async function fill(mqtt: MqttClient, topic: string, count: number, propertiesOf: (at: number) => Record<string, string>): Promise<void> {
  const publish = (at: number) => mqtt.publishAsync(topic, String(at), { qos: 1, properties: { userProperties: propertiesOf(at) } })
  for (let from = 0; from < count; from += 500) await Promise.all(Array.from({ length: 500 }, (_, at) => publish(from + at)))
}

const CHECKS: Readonly<Record<string, (fixture: Fixture) => Promise<void>>> = {
  'each group gets all four message types': async ({ scope, api, producer, send, ...source }) => {
    const pushed = await startPush(scope, { ...source, group: 'pushed' })
    const [committed, aborted] = [producer.beginTransaction(), producer.beginTransaction()]
    await producer.send({ topic: source.topic, body: Buffer.from('committed') }, committed)
    await producer.send({ topic: source.topic, body: Buffer.from('aborted') }, aborted)
    await send('normal')
    await send('fifo', { messageGroup: 'g' })
    await Promise.all([committed.commit(), aborted.rollback()])
    await send('delayed', { delay: 500 })
    const expected = 'normal#1 fifo#1 committed#1 delayed#1'
    assert.equal(summaryOf(await take(await startSimple(scope, source), 4)), expected)
    await eventually(() => assert.equal(summaryOf(pushed), expected))
    await untilLag(api, 'pushed', 0, 0)
    await untilLag(api, source.topic, 4, 4)
  },
  'a waiting poll gets a large message exactly': async ({ scope, producer, endpoints, topic }) => {
    const received = (await startSimple(scope, { endpoints, topic, awaitDuration: 60_000 })).receive(10, HOUR_MS)
    const fields = { topic, tag: 'paid', keys: ['a b', 'c'], messageGroup: 'é', properties: new Map([['città', '東京']]) }
    const body = Buffer.alloc(4_000_000, ALL_BYTES)
    const { messageId, offset } = await producer.send({ ...fields, body })
    const [message] = await received
    assert.ok(message?.body.equals(body) && !message.corrupted)
    assertFields(message, { ...fields, messageId, offset })
  },
  'MQTT messages arrive exactly, at any QoS and behind a wildcard': async ({ scope, mqtt, endpoints }) => {
    const consumer = await startSimple(scope, { endpoints, topic: 'plant', filter: 'hot' })
    for (const qos of [0, 1, 2] as const) {
      const properties = { contentType: 'a/b', userProperties: { 'rocketmq.tag': 'hot', id: '9007199254740993' } }
      await mqtt.publishAsync(`plant/${qos}`, ALL_BYTES, { qos, properties })
      const [message] = await take(consumer)
      assert.deepEqual(
        [message.topic, message.tag, message.body, Object.fromEntries(message.properties)],
        ['plant', 'hot', ALL_BYTES, { id: '9007199254740993', 'mqtt.topic': `plant/${qos}`, 'mqtt.content_type': 'a/b' }],
      )
      await consumer.ack(message)
    }
  },
  'an MQTT message that expires in flight unblocks its message group': async ({ scope, mqtt, send, ...source }) => {
    const consumer = await startSimple(scope, source)
    const properties = { messageExpiryInterval: 2, userProperties: { 'rocketmq.group': 'g' } }
    await mqtt.publishAsync(source.topic, 'expiring', { qos: 1, properties })
    await send('next', { messageGroup: 'g' })
    const deliveries = summaryOf(await take(consumer, 2, 2100))
    // On a slow machine, the first message expires before it is delivered.
    assert.match(deliveries, /^(expiring#1 next#1|next#1 next#2)$/)
  },
  'a message reappears after its invisible duration, which can be changed': async ({ scope, api, send, ...source }) => {
    const consumer = await startSimple(scope, source)
    await send('extended')
    await send('expiring')
    const startMs = Date.now()
    const [extended, expired = assert.fail()] = await take(consumer, 2, 3000)
    await consumer.changeInvisibleDuration(extended, HOUR_MS)
    const [again] = await take(consumer)
    assert.ok(Date.now() - startMs >= 3000)
    assert.equal(summaryOf([again, ...(await consumer.receive(10, HOUR_MS))]), 'expiring#2')
    await assert.rejects(consumer.ack(expired), /40013.*expired/)
    await consumer.changeInvisibleDuration(again, 0)
    const [last] = await take(consumer)
    assert.equal(summaryOf([last]), 'expiring#3')
    for (const message of [extended, last, last]) await consumer.ack(message)
    await untilLag(api, source.topic, 0, 0)
  },
  'a failing message is retried with backoff, and blocks its message group until it is a dead letter': async ({
    scope,
    api,
    send,
    ...source
  }) => {
    await api.ask('PATCH', `/rocketmq/groups/${source.topic}`, { attemptsMax: 3, retryDelay: '400ms' })
    const { messageId } = await send('bad', { messageGroup: 'a', tag: 'tag' })
    await send('next', { messageGroup: 'a' })
    await send('other', { messageGroup: 'b' })
    const times: number[] = []
    const deliveries = await startPush(scope, source, ({ body }) => {
      times.push(Date.now())
      return String(body) !== 'bad'
    })
    await eventually(() => assert.equal(summaryOf(deliveries), 'bad#1 other#1 bad#2 bad#3 next#1'))
    assert.ok(Math.max(...times) - Math.min(...times) >= 400 + 800)
    const [letter] = await take(await startSimple(scope, { ...source, topic: `%DLQ%${source.topic}`, group: 'inspector' }))
    assert.deepEqual([summaryOf([letter]), letter.messageId, letter.tag], ['bad#1', messageId, 'tag'])
  },
  'a message that keeps timing out becomes a dead letter, even with the longest group name': async ({ scope, api, send, ...source }) => {
    const group = 'g'.repeat(255)
    await api.ask('PATCH', `/rocketmq/groups/${group}`, { attemptsMax: 2 })
    const consumer = await startSimple(scope, { ...source, group })
    await send('slow', { messageGroup: 'a' })
    await send('next', { messageGroup: 'a' })
    // A lease that ends before its reply is sent uses up an attempt unseen.
    assert.equal(summaryOf(await take(consumer, 3, 2000)), 'slow#1 slow#2 next#1')
    assert.equal(summaryOf(await take(await startSimple(scope, { ...source, topic: `%DLQ%${group}`, group: 'inspector' }))), 'slow#1')
  },
  "a message beyond the client's own size limit becomes a dead letter": async ({ scope, api, send, ...source }) => {
    await api.ask('PATCH', `/rocketmq/groups/${source.topic}`, { attemptsMax: 2 })
    await send('x'.repeat(4 << 20))
    await send('next')
    const deliveries = await startPush(scope, source)
    await eventually(() => assert.equal(summaryOf(deliveries), 'next#1'))
    await api.ask('POST', '/rocketmq/groups/oversized/reset', { to: 'earliest', topic: `%DLQ%${source.topic}` })
    await untilLag(api, 'oversized', 1, 0)
  },
  'a stuck listener loses its message after the consume timeout': async ({ scope, api, send, ...source }) => {
    await api.ask('PATCH', `/rocketmq/groups/${source.topic}`, { consumeTimeout: '2s' })
    await send('a')
    let calls = 0
    const deliveries = await startPush(scope, source, () => ++calls > 1 || until(() => calls > 1))
    await eventually(() => assert.equal(summaryOf(deliveries.slice(0, 2)), 'a#1 a#2'))
    await untilLag(api, source.topic, 0, 0)
  },
  'refusals have their status code and cause': async ({ scope, ...source }) => {
    const cases = [
      [{ filter: 'a > 1', type: FILTER_SQL }, /50500.*SQL92/],
      [{ filter: 'a | b' }, /40010.*separated by/],
      [{ group: 'a/b' }, /40003/],
      [{ group: '..' }, /40003/],
      [{ group: 'reserved' }, /40300.*rocketmq\/group\/reserved/],
      [{ topic: 'alias' }, /40300.*private\/a/],
    ] as const
    // A refused client keeps reconnecting even after its shutdown, so it needs a process of its own.
    const output = await runProgram(`
      const { SimpleConsumer, FilterExpression } = require('rocketmq-client-nodejs')
      const start = ([{ topic = 't', group = 'g', filter = '*', type }]) => {
        const subscriptions = new Map([[topic, new FilterExpression(filter, type)]])
        return new SimpleConsumer({ endpoints: '${source.endpoints}', consumerGroup: group, subscriptions }).startup().catch(String)
      }
      Promise.all(${JSON.stringify(cases)}.map(start)).then((errors) => process.stdout.write(JSON.stringify(errors), () => process.exit()))`)
    for (const [at, [, expected]] of cases.entries()) assert.match(JSON.parse(output)[at], expected)
    await assert.rejects((await startSimple(scope, source)).receive(1, 13 * HOUR_MS), /40011.*12h/)
  },
  'a tag filter finds the few matches in a large backlog': async ({ scope, api, mqtt, ...source }) => {
    const tags: Readonly<Record<number, string>> = { 7: 'a', 30000: 'b', 30001: 'ab', 49000: 'a' }
    await fill(mqtt, source.topic, 50_000, (at) => ({ 'rocketmq.tag': tags[at] ?? 'other' }))
    const deliveries = await startPush(scope, { ...source, filter: ' a || b' })
    await eventually(() => assert.equal(summaryOf(deliveries), '7#1 30000#1 49000#1'))
    await untilLag(api, source.topic, 0, 0)
  },
  'a second tag filter in a group is refused until the first has left': async ({ scope, send, ...source }) => {
    const first = await startSimple(scope, { ...source, filter: 'a' })
    assert.deepEqual(await first.receive(1, HOUR_MS), [])
    await send('for a', { tag: 'a' })
    const second = await startSimple(scope, { ...source, filter: 'b' })
    await assert.rejects(second.receive(1, HOUR_MS), /with the filter 'a'/)
    assert.equal(summaryOf(await take(first)), 'for a#1')
    await first.shutdown()
    await send('for b', { tag: 'b' })
    assert.equal(summaryOf(await eventually(() => take(second))), 'for b#1')
  },
  'a blocked message group does not hold up others': async ({ scope, api, mqtt, ...source }) => {
    await fill(mqtt, source.topic, 11_000, (at) => ({ 'rocketmq.group': at === 9000 || at === 10_001 ? 'free' : 'blocked' }))
    const consumer = await startSimple(scope, source)
    const [head, free = assert.fail()] = await take(consumer, 2)
    assert.equal(summaryOf([head, free]), '0#1 9000#1')
    await consumer.ack(free)
    assert.equal(summaryOf(await take(consumer)), '10001#1')
    assert.deepEqual(await consumer.receive(10, HOUR_MS), [])
    await untilLag(api, source.topic, 10_999, 10_999)
    await consumer.ack(head)
    assert.equal(summaryOf(await take(consumer)), '1#1')
  },
}

async function runChecks(context: TestContext, sender: Broker, { endpoints, process }: Broker): Promise<void> {
  const api = await ConnectorApi.login(sender.process.httpPort)
  const mqtt = await connectMqtt(context, sender.process)
  const run = async (scope: TestScope, topic: string, check: (fixture: Fixture) => Promise<void>): Promise<void> => {
    const producer = await startClient(scope, 'Producer', { endpoints: sender.endpoints, topic, checker: { check: async () => 0 } })
    const send: Fixture['send'] = (body, fields) => producer.send({ topic, body: Buffer.from(body), ...fields })
    await check({ scope, endpoints, topic, producer, mqtt, api, send })
  }
  await Promise.all(Object.entries(CHECKS).map(([name, check], at) => context.test(name, (scope) => run(scope, `topic-${at}`, check))))
  await Promise.all([sender.process, process].map(untilDisconnected))
}

/** Push consumers take seconds to start and to shut down. */
const OPTIONS = { skip: withoutClient, concurrency: 3 }

test('one node', OPTIONS, async (context) => {
  const node = await startRocketmqNode(context, { settings: [ADMIN], config: CONFIG })
  await runChecks(context, node, node)
})

test('split roles, with producers and consumers on different brokers', OPTIONS, async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'] }, { settings: [ADMIN], config: CONFIG })
  const startBroker = async (name: string): Promise<Broker> => {
    const port = await freePort()
    const process = await cluster.spawnBroker(name, { settings: [ADMIN, `rocketmq.port=${port}`], config: CONFIG })
    await process.untilReady()
    return { process, endpoints: `127.0.0.1:${port}` }
  }
  await runChecks(context, ...(await Promise.all([startBroker('first'), startBroker('second')])))
})
