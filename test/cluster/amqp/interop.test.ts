// SPDX-License-Identifier: Apache-2.0
// amq.topic, streams, delayed exchanges and direct reply-to on one node.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import type { ConfirmChannel, Message } from 'amqplib'
import type { IPublishPacket, MqttClient } from 'mqtt'
import { EMPTY_TABLE, integerField } from '../../../src/protocol/amqp/codec/field-table.ts'
import { encodeProperties } from '../../../src/protocol/amqp/codec/properties.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { untilMetric } from '../process-figures.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { type AmqpNode, connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'
import { FrameClient, headerFrame, methodFrame, publishFrame } from './frame-client.ts'
import { bodiesOf, connectMqtt, consume, declareBound, numbers, offsetsOf, publish, REPLY_TO, STREAM } from './interop-clients.ts'

const CONFIG = `
amqp.virtual_hosts = ["other"]
kafka.topic = [{ name = "commands", filter = "command/#" }]
topic = [{ filter = "typed/#", schema = "reading" }, { filter = "own/#", model = "independent" }]
security.acl = [{ permission = "deny", action = "all", topics = ["secret/#", "$vault/#"] }]
`
const LAGGING = 'robustmq_amqp_forwarder_lagging_queues'

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
let node: AmqpNode
let mqtt: MqttClient
let kafka: string

const open = async (url = node.url): Promise<ConfirmChannel> => openChannel(await connectAmqp({ url }))
const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value))

async function subscribe(filter: string): Promise<readonly IPublishPacket[]> {
  const packets: IPublishPacket[] = []
  const client = await connectMqtt(scope, node)
  await client.on('message', (_topic, _payload, packet) => packets.push(packet)).subscribeAsync(filter, { qos: 1 })
  return packets
}

async function refusalOf(act: (channel: ConfirmChannel) => unknown): Promise<string> {
  const channel = await open()
  const [[error]] = await Promise.all([once(channel, 'error'), Promise.allSettled([act(channel)])])
  return String(error)
}

/** The reply codes and texts that a plain channel and a transactional one get for an empty message. */
function refusalsWithoutConfirms(exchange: string, key: string, headers = EMPTY_TABLE): Promise<string[]> {
  return Promise.all(
    [false, true].map(async (isTransactional) => {
      const client = await FrameClient.open(scope, node.amqpPort)
      if (isTransactional) {
        client.send(methodFrame(1, { name: 'tx.select' }))
        await client.expect('tx.select-ok')
      }
      client.send(publishFrame(key, exchange), headerFrame(0, encodeProperties({ headers })))
      const { replyCode, replyText } = await client.expect('channel.close')
      return `${replyCode} ${replyText}`
    }),
  )
}

before(async () => {
  const port = await freePort()
  const settings = [`admin.password=${PASSWORD}`, `kafka.port=${port}`, 'engine.retention.check_interval=1s', 'mqtt.delayed_max=1h']
  node = await startAmqpNode(scope, { config: CONFIG, settings })
  mqtt = await connectMqtt(scope, node)
  kafka = `127.0.0.1:${port}`
})

after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

test('a queue gets the messages of every QoS from bind-ok until unbind', async () => {
  const channel = await open()
  await channel.assertQueue('window')
  for (const round of numbers(0, 6)) {
    // From the middle on, another binding keeps the forwarder running in between.
    if (round === '3') await declareBound(channel, 'always', 'window.#')
    await mqtt.publishAsync('window/a', 'unbound', { qos: 1 })
    await channel.bindQueue('window', 'amq.topic', 'window.*')
    for (const qos of [0, 1, 2] as const) await mqtt.publishAsync('window/a', String(3 * Number(round) + qos), { qos })
    await channel.unbindQueue('window', 'amq.topic', 'window.*')
  }
  assert.equal((await channel.checkQueue('window')).messageCount, 18)
  assert.deepEqual(bodiesOf(await (await consume(channel, 'window')).atLeast(18)), numbers(0, 18))
})

test('with more bindings than a read names, a queue gets exactly the messages that it is bound to', async () => {
  const channel = await open()
  await channel.assertQueue('fleet')
  const keys = numbers(0, 300).map((device) => `device${device}.state`)
  const channels = await Promise.all(numbers(0, 30).map(() => open()))
  await Promise.all(keys.map((key, at) => channels[at % channels.length]?.bindQueue('fleet', 'amq.topic', key)))
  await channel.unbindQueue('fleet', 'amq.topic', 'device7.state')
  const topics = ['device0/state', 'device7/state', 'device0/other', 'device300/state', 'device299/state']
  for (const topic of topics) await mqtt.publishAsync(topic, topic, { qos: 0 })
  assert.deepEqual(bodiesOf(await (await consume(channel, 'fleet')).atLeast(2)).sort(), ['device0/state', 'device299/state'])
  assert.equal((await channel.deleteQueue('fleet')).messageCount, 0)
})

test('MQTT properties and Kafka keys arrive once, through overlapping bindings and other exchanges', async () => {
  const channel = await open()
  await channel.assertExchange('relay', 'fanout')
  await channel.bindExchange('relay', 'amq.topic', 'own.#.temp')
  await channel.bindExchange('relay', 'amq.topic', 'shop/orders')
  await declareBound(channel, 'mapped', '', {}, 'relay')
  await channel.bindQueue('mapped', 'amq.topic', 'own.*.temp')
  const inbox = await consume(channel, 'mapped')
  const properties = { contentType: 'text/plain', correlationData: Buffer.from('c1'), responseTopic: 'a/b', userProperties: { unit: 'C' } }
  await mqtt.publishAsync('own/v1.2/flow', 'unmatched', { qos: 1 })
  await mqtt.publishAsync('own/v1.2/temp', '21', { qos: 1, properties })
  await inbox.atLeast(1)
  await runKcat(kafka, '-P -t shop.orders -p 0 -K : -z gzip', 'k1:order\n')
  const messages = await inbox.atLeast(2)
  assert.deepEqual(
    plain(messages.map(({ fields, content, properties }) => [fields.exchange, fields.routingKey, String(content), properties])),
    [
      [
        'amq.topic',
        'own.v1/2.temp',
        '21',
        { contentType: 'text/plain', correlationId: 'c1', deliveryMode: 2, headers: { 'x-reply-to-topic': 'a.b', unit: 'C' } },
      ],
      [
        'amq.topic',
        'shop/orders',
        'order',
        { deliveryMode: 2, headers: { 'kafka.key': 'k1', 'kafka.partition': '0', 'kafka.offset': '0' } },
      ],
    ],
  )
})

test('an AMQP publish reaches queues once and unchanged, and MQTT and Kafka if its key is a topic', async () => {
  const channel = await open()
  for (const key of ['command.#', '', '$delayed.#']) await declareBound(channel, 'intact', key)
  const packets = await subscribe('command/#')
  const properties = {
    deliveryMode: 2,
    priority: 3,
    messageId: 'm',
    correlationId: 'c',
    timestamp: 5,
    headers: { n: 7, nested: { a: [true] } },
  }
  const keys = ['', 'command.#', 'command.a+b', 'command.\0', '$delayed.1.command', 'command.pump']
  for (const key of keys) await publish(channel, 'amq.topic', key, 'on', { ...properties, mandatory: true })
  assert.equal((await channel.checkQueue('intact')).messageCount, keys.length)
  await mqtt.publishAsync('command/pump', 'last', { qos: 1 })
  const messages = await (await consume(channel, 'intact')).atLeast(keys.length + 1)
  assert.deepEqual(plain(messages.map((message) => [message.fields.routingKey, message.properties])), [
    ...keys.map((key) => [key, properties]),
    ['command.pump', { deliveryMode: 2 }],
  ])
  await eventually(() =>
    assert.deepEqual(
      packets.map(({ topic, payload, qos }) => `${topic} ${payload} ${qos}`),
      ['command/pump on 1', 'command/pump last 1'],
    ),
  )
  assert.deepEqual(plain(packets[0]?.properties), plain({ correlationData: Buffer.from('c'), userProperties: { n: '7' } }))
  assert.deepEqual(await runKcat(kafka, '-C -t commands -e -q'), ['on', 'last'])
})

test('a mandatory message is returned unless a queue or a subscriber wants it; other virtual hosts have no topics', async () => {
  const [channel, other] = [await open(), await open(`${node.url}/other`)]
  const returned: Message[] = []
  for (const one of [channel, other]) one.on('return', (message) => returned.push(message))
  await publish(channel, 'amq.topic', 'lamp', 'nobody', { mandatory: true })
  const packets = await subscribe('lamp')
  await publish(other, 'amq.topic', 'lamp', 'other host', { mandatory: true })
  await publish(channel, 'amq.topic', 'lamp', 'wanted', { mandatory: true })
  assert.deepEqual(bodiesOf(returned), ['nobody', 'other host'])
  await eventually(() =>
    assert.deepEqual(
      packets.map(({ payload }) => String(payload)),
      ['wanted'],
    ),
  )
})

test("a key that starts with '$' is an ordinary key, even if MQTT reserves it, and reaches no topic", async () => {
  const channel = await open()
  const keys = ['$SYS.broker.uptime', '$robustmq-internal.a', '$share.g.secret.a', '$price']
  for (const key of keys) await declareBound(channel, 'dollar', key)
  const packets = await subscribe('$price')
  for (const key of keys) await publish(channel, 'amq.topic', key, key)
  await mqtt.publishAsync('$price', 'from MQTT', { qos: 1 })
  assert.deepEqual(bodiesOf(await (await consume(channel, 'dollar')).atLeast(keys.length)), keys)
  await until(() => packets.length > 0)
  assert.equal(String(packets[0]?.payload), 'from MQTT')
  assert.match(await refusalOf((other) => publish(other, 'amq.topic', '$vault.a', '')), /403.*write access to topic/)
  assert.match(await refusalOf((other) => declareBound(other, 'spy', '$vault.#')), /403.*read access to topic/)
})

test('with amqp.copy_to_topics off, only queues get an AMQP publish, and they still get those of MQTT', async (context) => {
  const own = await startAmqpNode(context, { settings: ['amqp.copy_to_topics=false'] })
  const [channel, client] = [await open(own.url), await connectMqtt(context, own)]
  const payloads: string[] = []
  await client.on('message', (_topic, payload) => payloads.push(String(payload))).subscribeAsync('job/#', { qos: 1 })
  await declareBound(channel, 'jobs', 'job.a')
  const returned = once(channel, 'return')
  await publish(channel, 'amq.topic', 'job.a', 'from AMQP', { persistent: true })
  await publish(channel, 'amq.topic', 'job.b', 'unroutable', { mandatory: true })
  await client.publishAsync('job/a', 'from MQTT', { qos: 1 })
  assert.deepEqual(bodiesOf(await (await consume(channel, 'jobs')).atLeast(2)), ['from AMQP', 'from MQTT'])
  assert.deepEqual(bodiesOf(await returned), ['unroutable'])
  await eventually(() => assert.deepEqual(payloads, ['from MQTT']))
})

test('topic ACL rules and schemas apply, and internal topics are closed to MQTT clients', async () => {
  for (const key of ['secret.a', '#', '*.a'])
    assert.match(await refusalOf((channel) => declareBound(channel, 'spy', key)), /403.*read access to topic/)
  assert.match(await refusalOf((channel) => publish(channel, 'amq.topic', 'secret.a', '')), /403.*write access to topic 'secret.a'/)
  assert.match(await refusalOf((channel) => publish(channel, 'amq.topic', 'open', '', { BCC: 'secret.b' })), /403.*'secret.b'/)
  for (const prefix of ['', '$share/g/', '$exclusive/'])
    await assert.rejects(mqtt.subscribeAsync(`${prefix}$robustmq-internal/#`), /Not authorized/)
  await assert.rejects(mqtt.publishAsync('$robustmq-internal/a', '', { qos: 1 }), /Not authorized/)

  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('POST', '/schemas/reading', { type: 'json', schema: '{"type": "number"}' })
  const channel = await open()
  await declareBound(channel, 'typed', 'typed.#')
  await assert.rejects(publish(channel, 'amq.topic', 'typed.a', '"warm"'), /nacked/)
  for (const error of await refusalsWithoutConfirms('amq.topic', 'typed.a')) assert.match(error, /406.*invalid message/)
  await publish(channel, 'amq.topic', 'typed.a', '21')
  assert.deepEqual(bodiesOf(await (await consume(channel, 'typed')).atLeast(1)), ['21'])
})

test('a stream is read from every form of offset', async () => {
  const channel = await open()
  await channel.assertQueue('events', { arguments: STREAM })
  const append = (bodies: readonly string[]): Promise<unknown> =>
    Promise.all(bodies.map((body) => publish(channel, '', 'events', body, { headers: { 'x-stream-filter-value': body } })))
  await append(numbers(0, 300))
  const second = Math.floor(Date.now() / 1000) + 1
  await until(() => Date.now() > second * 1000 + 50)
  await append(numbers(300, 310))
  const at = (value: number): object => ({ '!': 'timestamp', value })
  const starts = [
    ['first', 0],
    ['last', 309],
    ['next', 310],
    [undefined, 310],
    [0, 0],
    [123, 123],
    [2 ** 40, 310],
    ['1h', 0],
    ['99Y', 0],
    [at(second), 300],
    [at(2 * second), 310],
  ] as const
  const inboxes = await Promise.all(
    starts.map(async ([offset, from]) => ({ from, inbox: await consume(channel, 'events', { 'x-stream-offset': offset }) })),
  )
  await append(['310'])
  for (const { from, inbox } of inboxes) {
    const messages = await inbox.atLeast(311 - from)
    assert.deepEqual([bodiesOf(messages), offsetsOf(messages)], [numbers(from, 311), numbers(from, 311)])
  }
  const filtered = await consume(channel, 'events', { 'x-stream-offset': 'first', 'x-stream-filter': ['7', '305'] })
  assert.deepEqual(offsetsOf(await filtered.atLeast(2)), ['7', '305'])
  assert.equal((await channel.checkQueue('events')).messageCount, 311)
  assert.match(await refusalOf((one) => consume(one, 'events', { 'x-stream-offset': 'oldest' })), /406.*invalid arg 'x-stream-offset'/)
  assert.match(await refusalOf((one) => one.consume('events', () => {})), /406.*prefetch count is not set/)
})

test('settling a stream delivery only gives credit, and deleting the stream cancels its consumers', async () => {
  const channel = await open()
  await channel.assertQueue('credit', { arguments: STREAM })
  for (const body of numbers(0, 9)) await publish(channel, '', 'credit', body)
  const received: (Message | null)[] = []
  await channel.prefetch(2)
  await channel.consume('credit', (message) => received.push(message), { arguments: { 'x-stream-offset': 'first' } })
  channel.nack(await until(() => received[1] ?? undefined))
  await until(() => received[2])
  await channel.deleteQueue('credit')
  await eventually(() =>
    assert.deepEqual(
      received.map((message) => message?.content.toString()),
      ['0', '1', '2', undefined],
    ),
  )
  assert.equal((await channel.assertQueue('credit', { arguments: STREAM })).messageCount, 0)
})

test('retention by age or size removes the oldest messages of a stream, and offsets stay', async () => {
  const channel = await open()
  for (const [name, limit] of Object.entries({ 'x-max-age': '2s', 'x-max-length-bytes': 1_000_000 })) {
    await channel.assertQueue(name, { arguments: { ...STREAM, [name]: limit } })
    for (const body of numbers(0, 60)) await publish(channel, '', name, body.padEnd(100_000))
    await until(async () => (await channel.checkQueue(name)).messageCount <= 25)
    const { messages } = await consume(channel, name, { 'x-stream-offset': 0 })
    await publish(channel, '', name, '60')
    await until(() => offsetsOf(messages).includes('60'))
    assert.ok(messages.length <= 26)
    assert.deepEqual(
      bodiesOf(messages).map((body) => body.trim()),
      offsetsOf(messages),
    )
  }
})

test('a delayed exchange routes messages when they are due', async () => {
  const channel = await open()
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } })
  await declareBound(channel, 'due', 'key', {}, 'later')
  const inbox = await consume(channel, 'due')
  const startMs = Date.now()
  await Promise.all(
    [undefined, 1501, '300'].map((delay) => publish(channel, 'later', 'key', String(delay), { appId: 'a', headers: { 'x-delay': delay } })),
  )
  const messages = await inbox.atLeast(3)
  assert.ok(Date.now() - startMs >= 1500)
  assert.deepEqual(
    messages.map(
      ({ fields, content, properties }) =>
        `${fields.exchange} ${fields.routingKey} ${content} ${properties.appId} ${properties.headers?.['x-delay']}`,
    ),
    ['later key undefined a undefined', 'later key 300 a -300', 'later key 1501 a -1501'],
  )
  await assert.rejects(publish(channel, 'later', 'key', '', { headers: { 'x-delay': 3_600_001 } }), /nacked/)
  await node.process.untilWritten('mqtt.delayed_max')
  for (const error of await refusalsWithoutConfirms('later', 'key', new Map([['x-delay', integerField(3_600_001)]])))
    assert.match(error, /406.*mqtt.delayed_max/)

  await channel.bindExchange('later', 'amq.topic', 'key')
  for (const delay of ['3600001', '1'])
    await mqtt.publishAsync('key', delay, { qos: 1, properties: { userProperties: { 'x-delay': delay } } })
  assert.equal(bodiesOf(await inbox.atLeast(4))[3], '1', 'a refused message holds back no other')
})

test('direct reply-to needs one consumer without acknowledgements, and its address ends with the channel', async () => {
  const [client, server] = [await open(), await open()]
  await server.assertQueue('rpc')
  const replies = await consume(client, REPLY_TO)
  await publish(client, '', 'rpc', 'ping', { replyTo: REPLY_TO })
  const address: string = (await (await consume(server, 'rpc')).atLeast(1))[0]?.properties.replyTo
  for (const queue of [REPLY_TO, address]) assert.deepEqual(await server.checkQueue(queue), { queue, messageCount: 0, consumerCount: 1 })
  await publish(await open(`${node.url}/other`), '', address, 'other host')
  await publish(server, '', address, 'pong')
  assert.deepEqual(bodiesOf(await replies.atLeast(1)), ['pong'])
  await assert.rejects(consume(client, REPLY_TO), /406.*reply consumer already set/)
  await assert.rejects(server.checkQueue(address), /404/)
  assert.match(await refusalOf((channel) => channel.consume(REPLY_TO, () => {})), /406.*reply consumer cannot acknowledge/)
  assert.match(
    await refusalOf((channel) => publish(channel, '', 'rpc', '', { replyTo: REPLY_TO })),
    /406.*fast reply consumer does not exist/,
  )
})

test('a full queue delays no other, and catches up after a crash; nothing is forwarded twice', async () => {
  let channel = await open()
  await declareBound(channel, 'small', 'burst', { 'x-max-length': 20, 'x-overflow': 'reject-publish' })
  await declareBound(channel, 'large', 'burst')
  await declareBound(channel, 'history', 'burst', STREAM)
  for (const body of numbers(0, 2000)) mqtt.publish('burst', body)
  await until(async () => (await channel.checkQueue('large')).messageCount === 2000, { intervalMs: 5 })
  await node.process.kill()
  await node.restart()
  await untilMetric(node.process, LAGGING, (count) => count === 1)
  await (await connectMqtt(scope, node)).publishAsync('burst', '2000')
  channel = await open()
  for (const queue of ['large', 'history', 'small'])
    assert.deepEqual(bodiesOf(await (await consume(channel, queue, { 'x-stream-offset': 0 })).atLeast(2001)), numbers(0, 2001), queue)
  await untilMetric(node.process, LAGGING, (count) => count === 0)
})

test('forwarding continues after a restore', async (context) => {
  const file = `${temporaryDirectory(context)}/backup`
  const run = async (...words: readonly string[]): Promise<void> => {
    const command = await ServerProcess.run(words)
    assert.equal(await command.exited, 0, command.stderr)
  }
  for (const generation of [0, 1]) {
    const directory = temporaryDirectory(context)
    if (generation > 0) await run('restore', file, '--set', `data_path=${directory}`)
    const current = await startAmqpNode(context, { directory })
    const channel = await open(current.url)
    if (generation === 0) await declareBound(channel, 'kept', 'a', STREAM)
    await (await connectMqtt(context, current)).publishAsync('a', String(generation), { qos: 1 })
    assert.deepEqual(
      bodiesOf(await (await consume(channel, 'kept', { 'x-stream-offset': 0 })).atLeast(generation + 1)),
      numbers(0, generation + 1),
    )
    if (generation === 0)
      await run('ctl', 'backup', file, '--set', `data_path=${directory}`, '--set', `http_port=${current.process.httpPort}`)
    await current.process.kill()
  }
})
