// SPDX-License-Identifier: Apache-2.0
// The RabbitMQ source connector, against a real RabbitMQ.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { type FieldValue, stringField } from '../../../src/protocol/amqp/codec/field-table.ts'
import { encodeProperties } from '../../../src/protocol/amqp/codec/properties.ts'
import { Authority } from '../certificates.ts'
import { type Connector, ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { connectAmqp, endpointAt, openChannel, startAmqpCluster, startAmqpNode } from './amqp-nodes.ts'
import { assertInOrder, depthOf, numbersOf, publishNumbers, range, takeAll, takeNumbers } from './numbered-messages.ts'
import { findReferenceRabbitmq, launchRabbitmq } from './rabbitmq-server.ts'
import { publishRaw, type RawMessage, takeRaw } from './raw-messages.ts'

const program = findReferenceRabbitmq()
const skip = program === undefined && 'it needs RabbitMQ 4.2 on PATH'
const ADMIN = `admin.password=${PASSWORD}`
const QUORUM = { 'x-queue-type': 'quorum' }

const FIELDS: readonly FieldValue[] = [
  { type: 'boolean', value: true },
  { type: 'int8', value: -128 },
  { type: 'uint8', value: 255 },
  { type: 'int16', value: -32_768 },
  { type: 'uint16', value: 65_535 },
  { type: 'int32', value: 1 },
  { type: 'uint32', value: 0xffff_ffff },
  { type: 'int64', value: 2n ** 63n - 1n },
  { type: 'int64', value: 1n },
  { type: 'float', value: 0.1 },
  { type: 'double', value: -0 },
  { type: 'decimal', value: 123_450, scale: 3 },
  { type: 'timestamp', value: 1_800_000_000n },
  { type: 'string', value: Buffer.of(0xff, 0, 0xfe) },
  { type: 'bytes', value: Buffer.of(0, 1, 2) },
  { type: 'void', value: null },
]

function everyProperty(): string {
  const scalars = new Map(FIELDS.map((field, at) => [`z${FIELDS.length - at}`, field]))
  const headers = new Map<string, FieldValue>([
    ...scalars,
    ['nested', { type: 'array', value: [...FIELDS, { type: 'table', value: scalars }] }],
    ['__proto__', stringField('a name like any other')],
  ])
  const texts = { contentType: 'a/b', contentEncoding: 'c', correlationId: 'é', replyTo: 'r', messageId: 'm', type: 't', appId: 'app' }
  const others = { deliveryMode: 2, priority: 7, expiration: '3600000', timestamp: 1_800_000_001n, userId: 'guest', clusterId: 'x' }
  return encodeProperties({ ...texts, ...others, headers }).toString('hex')
}

const isFailing = (state: string, reason: RegExp) => (now: Connector) => now.state === state && reason.test(now.lastError?.message ?? '')

test('a RabbitMQ queue is drained', { skip }, async (context) => {
  const authority = new Authority(temporaryDirectory(context))
  const [server, client, tlsPort] = [authority.issue('server'), authority.issue('guest'), await freePort()]
  let rabbitmq = await launchRabbitmq(
    context,
    program as string,
    [
      `listeners.ssl.default = 127.0.0.1:${tlsPort}`,
      `ssl_options.cacertfile = ${authority.cert}`,
      `ssl_options.certfile = ${server.cert}`,
      `ssl_options.keyfile = ${server.key}`,
      'ssl_options.verify = verify_peer',
      'ssl_options.fail_if_no_peer_cert = false',
      'ssl_cert_login_from = common_name',
      'auth_mechanisms.1 = PLAIN',
      'auth_mechanisms.2 = EXTERNAL',
    ],
    ['rabbitmq_auth_mechanism_ssl'],
  ).then(({ port, process, restart }) => ({ port, process, restart }))
  const { url } = endpointAt(rabbitmq.port)
  const environment = { CONNECTOR_GOOD: 'guest', CONNECTOR_BAD: 'not-the-password' }
  const node = await startAmqpNode(context, { settings: [ADMIN, 'amqp.message_bytes_max=2MiB'], environment })
  let api = await ConnectorApi.login(node.process.httpPort)
  let remote = await openChannel(await connectAmqp({ url }))
  let local = await openChannel(await connectAmqp(node))
  const drain = (queue: string, settings: object = {}) => api.set(queue, { type: 'rabbitmq-source', url, queue, ...settings })
  const untilDrained = (queue: string) => api.until(queue, (now) => now.state === 'running' && now.lag?.records === 0)
  const untilWritten = (queue: string, count: number) => api.until(queue, ({ written }) => written >= count)

  await context.test('with the bytes of its properties, its exchange and its routing key', async (scope) => {
    await remote.assertExchange('events', 'fanout')
    for (const queue of ['exact', 'twin']) await remote.bindQueue((await remote.assertQueue(queue)).queue, 'events', '')
    const address = { exchange: 'events', routingKey: 'order.créé' }
    const messages: readonly RawMessage[] = [
      { ...address, properties: everyProperty(), body: 'all' },
      { ...address, properties: '0000', body: '' },
    ]
    await publishRaw(scope, rabbitmq.port, messages)
    await local.assertQueue('exact')
    await drain('exact')
    const delivered = await takeRaw(scope, rabbitmq.port, 'twin', 2)
    assert.equal(delivered[0]?.properties.length, messages[0]?.properties.length)
    assert.deepEqual(await takeRaw(scope, node.amqpPort, 'exact', 2), delivered)
  })

  await context.test("with RabbitMQ's x-death, which is continued here", async () => {
    const deadLettering = { deadLetterExchange: '', deadLetterRoutingKey: 'dead' }
    for (const channel of [remote, local]) await Promise.all([channel.assertQueue('dead'), channel.assertQueue('work', deadLettering)])
    await publishNumbers(remote, 'work', [1])
    remote.reject(await until(() => remote.get('work')), false)
    await drain('dead')
    await untilWritten('dead', 1)
    await api.ask('POST', '/amqp/queues/dead/redrive', {})
    local.reject(await until(() => local.get('work')), false)
    const { properties } = await until(() => local.get('dead', { noAck: true }))
    assert.deepEqual(
      properties.headers?.['x-death']?.map(({ queue, count }) => [queue, count]),
      [['work', 2]],
    )
  })

  await context.test('once its missing target exists', async () => {
    await remote.assertQueue('late')
    await publishNumbers(remote, 'late', range(0, 10))
    await drain('late', { to_queue: 'later' })
    await api.until('late', isFailing('blocked', /no local queue 'later' in vhost '\/'/))
    assert.equal((await remote.checkQueue('late')).consumerCount, 0)
    await local.assertQueue('later')
    await untilWritten('late', 10)
    assert.deepEqual(await takeNumbers(local, 'later'), range(0, 10))
  })

  for (const overflow of ['drop-head', 'reject-publish', 'reject-publish-dlx'])
    await context.test(`into a full queue with ${overflow}, without loss or redelivery`, async () => {
      // A single redelivery would make RabbitMQ discard the message.
      await remote.assertQueue(overflow, { arguments: { ...QUORUM, 'x-delivery-limit': 0 } })
      await local.assertQueue(overflow, { maxLength: 100, arguments: { 'x-overflow': overflow } })
      await publishNumbers(remote, overflow, range(0, 600))
      await drain(overflow)
      await api.until(overflow, (now) => isFailing('retrying', /is full/)(now) && now.lag?.records === 500)
      const received: number[] = []
      await local.consume(overflow, (message) => message && received.push(...numbersOf([message])), { noAck: true })
      await until(() => received.includes(599))
      assert.deepEqual(received, range(0, 600))
      await untilDrained(overflow)
    })

  await context.test('past the messages that cannot be stored, which stay in RabbitMQ', async (scope) => {
    await Promise.all([remote.assertQueue('mixed'), local.assertQueue('mixed', { arguments: { 'x-max-length-bytes': 1_000_000 } })])
    let deep: FieldValue = stringField('bottom')
    for (let level = 0; level < 100; level++) deep = { type: 'array', value: [deep] }
    const tooDeep = encodeProperties({ headers: new Map([['deep', deep]]) }).toString('hex')
    await publishNumbers(remote, 'mixed', [0])
    for (const bytes of [3_000_000, 1_500_000]) remote.sendToQueue('mixed', Buffer.alloc(bytes))
    await publishNumbers(remote, 'mixed', [1])
    await publishRaw(scope, rabbitmq.port, [{ exchange: '', routingKey: 'mixed', properties: tooDeep, body: 'deep' }])
    await publishNumbers(remote, 'mixed', range(2, 1000))
    await drain('mixed')
    const reason = /^3 messages stay unacknowledged in the remote queue: a message of 3000000 bytes exceeds amqp.message_bytes_max/
    await api.until('mixed', (now) => isFailing('blocked', reason)(now) && now.written === 1000)
    assert.deepEqual(await takeNumbers(local, 'mixed'), range(0, 1000))
    await api.remove('mixed')
    await until(async () => (await depthOf(remote, 'mixed')) === 3)
    assert.deepEqual(
      (await takeAll(remote, 'mixed')).map(({ content }) => content.length),
      [3_000_000, 1_500_000, 4],
    )
  })

  await context.test('into an exchange, where an unroutable message waits for a binding', async () => {
    await Promise.all([remote.assertQueue('routed'), local.assertQueue('bound'), local.assertExchange('inbox', 'direct')])
    await publishNumbers(remote, 'routed', range(0, 300))
    await drain('routed', { to_exchange: 'inbox' })
    await api.until('routed', isFailing('blocked', /the exchange 'inbox' has no route for the key 'routed'/))
    await local.bindQueue('bound', 'inbox', 'routed')
    await untilWritten('routed', 300)
    const messages = await takeAll(local, 'bound')
    assert.deepEqual([numbersOf(messages), messages[0]?.fields.exchange], [range(0, 300), 'inbox'])
  })

  await context.test('into topics, with dead letters for invalid ones', async (scope) => {
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { protocolVersion: 5, reconnectPeriod: 0 })
    scope.after(() => mqtt.endAsync(true))
    const received: string[] = []
    mqtt.on('message', (topic, payload, { properties }) => received.push(`${topic} ${payload} ${properties?.userProperties?.['unit']}`))
    await mqtt.subscribeAsync('rabbit/#', { qos: 1 })
    await remote.bindQueue((await remote.assertQueue('readings')).queue, 'amq.topic', '#')
    for (const [key, body] of Object.entries({ 'a.b': '1', 'a.+': '2', 'a.c': '-3', 'a.d': '4' }))
      remote.publish('amq.topic', key, Buffer.from(body), { headers: { unit: 'K' } })
    await drain('readings', { topic: 'rabbit/${topic}', where: 'payload > 0' })
    await until(() => received.length === 2)
    assert.deepEqual(received, ['rabbit/a/b 1 K', 'rabbit/a/d 4 K'])
    assert.equal((await untilDrained('readings')).deadLetters, 1)
    assert.equal((await api.deadLetters('readings'))[0]?.payload, '2')
  })

  await context.test('over TLS, with secrets and client certificates', async () => {
    await Promise.all([remote.assertQueue('secure'), local.assertQueue('secure')])
    const [ca, cert, key] = [authority.cert, client.cert, client.key].map((file) => readFileSync(file, 'utf8'))
    const at = (credentials: string): string => `amqps://${credentials}localhost:${tlsPort}`
    await drain('secure', { url: at('') })
    await api.until('secure', isFailing('blocked', /CERT|VERIFY|SIGNED/))
    await drain('secure', { url: at('guest:${env:CONNECTOR_BAD}@'), ca })
    assert.doesNotMatch(JSON.stringify(await api.until('secure', isFailing('blocked', /ACCESS_REFUSED/))), /not-the-password/)
    await drain('secure', { url: `${url}/nowhere`, to_vhost: '/' })
    await api.until('secure', isFailing('blocked', /vhost nowhere not found/))
    await drain('secure', { queue: 'absent', to_queue: 'secure' })
    await api.until('secure', isFailing('retrying', /no queue 'absent'/))
    const logins = [{ url: at('guest:${env:CONNECTOR_GOOD}@') }, { url: at(''), client_cert: cert, client_key: key }]
    for (const [number, login] of logins.entries()) {
      await api.remove('secure')
      await until(async () => (await remote.checkQueue('secure')).consumerCount === 0)
      await publishNumbers(remote, 'secure', [number])
      await drain('secure', { ...login, ca })
      assert.deepEqual(numbersOf([await until(() => local.get('secure', { noAck: true }))]), [number])
    }
    assert.doesNotMatch(JSON.stringify(await api.ask('GET', '/connectors/secure')), /PRIVATE KEY/)
  })

  await context.test('but not silently if it is a stream', async () => {
    await Promise.all([remote.assertQueue('stream', { arguments: { 'x-queue-type': 'stream' } }), local.assertQueue('stream')])
    await publishNumbers(remote, 'stream', [1])
    await drain('stream')
    await api.until('stream', isFailing('retrying', /has messages but delivers none/), 60_000)
    await api.remove('stream')
  })

  await context.test('with settings that cannot work refused', async () => {
    await assert.rejects(drain('q', { to_queue: 'a', topic: 'b' }), /topic: cannot be combined with to_queue/)
    await assert.rejects(drain('q', { where: 'payload > 1' }), /where: needs topic/)
    await assert.rejects(drain('q', { filter: '#' }), /filter/)
    await assert.rejects(drain('q', { url: `${url}?heartbeat=5` }), /url: takes no parameters/)
    await assert.rejects(drain('q', { url: 'amqp://user:100%@host' }), /url: write % as %25/)
  })

  await context.test('across pauses without a duplicate', async () => {
    await Promise.all([remote.assertQueue('paused'), local.assertQueue('paused')])
    await publishNumbers(remote, 'paused', range(0, 1500))
    await drain('paused', { prefetch: 4 })
    for (const depth of [100, 500]) {
      await until(async () => (await depthOf(local, 'paused')) >= depth)
      await api.ask('POST', '/connectors/paused/pause')
      await until(async () => (await remote.checkQueue('paused')).consumerCount === 0)
      await api.ask('POST', '/connectors/paused/resume')
    }
    await until(async () => (await depthOf(local, 'paused')) >= 1500)
    await untilDrained('paused')
    assert.deepEqual(await takeNumbers(local, 'paused'), range(0, 1500))
  })

  for (const [queue, type] of Object.entries({ classic: {}, quorum: QUORUM }))
    await context.test(`from a ${queue} queue, in order and whole, while each side is killed`, async (scope) => {
      const count = 6_000
      await Promise.all([remote.assertQueue(queue, { arguments: type }), local.assertQueue(queue)])
      await publishNumbers(remote, queue, range(0, count))
      await drain(queue, { prefetch: 16 })
      await until(async () => (await depthOf(local, queue)) > 500)
      await node.process.kill()
      assert.ok((await depthOf(remote, queue)) > 0, 'the node is killed halfway')
      await node.restart()
      api = await ConnectorApi.login(node.process.httpPort)
      local = await openChannel(await connectAmqp(node))
      const before = await depthOf(local, queue)
      await until(async () => (await depthOf(local, queue)) > before + 500)
      rabbitmq.process.kill('SIGKILL')
      await api.until(queue, ({ state }) => state === 'retrying')
      assert.ok((await depthOf(local, queue)) < count, 'RabbitMQ is killed halfway')
      rabbitmq = await rabbitmq.restart()
      remote = await openChannel(await connectAmqp({ url }))
      await api.ask('POST', `/connectors/${queue}/resume`)
      await until(async () => (await depthOf(local, queue)) >= count)
      await untilDrained(queue)
      scope.diagnostic(`${assertInOrder(await takeNumbers(local, queue), range(0, count))} duplicates`)
    })

  await context.test('by another node when its own is killed', async (scope) => {
    const count = 8_000
    const { brokers } = await startAmqpCluster(scope, { settings: [ADMIN] })
    const admin = await ConnectorApi.login(brokers[0].process.httpPort)
    await remote.assertQueue('failover')
    await admin.ask('POST', '/amqp/queues', { name: 'failover' })
    await publishNumbers(remote, 'failover', range(0, count))
    await admin.set('failover', { type: 'rabbitmq-source', url, queue: 'failover', prefetch: 16 })
    const { node: owner = 0 } = await admin.until('failover', ({ written }) => written > 0)
    await brokers[owner - 1]?.process.kill()
    assert.ok((await depthOf(remote, 'failover')) > 0, 'the node is killed halfway')
    const survivor = brokers[owner % 3] as (typeof brokers)[number]
    admin.port = survivor.process.httpPort
    await admin.until('failover', (now) => now.node !== owner && now.state === 'running' && now.lag?.records === 0)
    const received = await takeNumbers(await openChannel(await connectAmqp(survivor)), 'failover')
    scope.diagnostic(`${assertInOrder(received, range(0, count))} duplicates`)
  })
})
