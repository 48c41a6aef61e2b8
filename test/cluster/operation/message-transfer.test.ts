// SPDX-License-Identifier: Apache-2.0
// `ctl messages export` and `import` on separate meta, engine and broker nodes. Real clients write the messages and compare the copies.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type ConfirmChannel, connect as connectAmqp, type Message } from 'amqplib'
import kafkajs from 'kafkajs'
import { connectAsync, type IClientPublishOptions, type IPublishPacket } from 'mqtt'
import { finished, launch } from '../../unit/roles/robustmq-process.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, type ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

const BINARY = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))
const PAYLOADS = [Buffer.alloc(0), BINARY, Buffer.from('\ufeff"ü\n\u2028'), Buffer.alloc(900_000, BINARY), Buffer.from('{"n": 1.0}')]
const digest = (bytes: Buffer | null): string | null => bytes && createHash('sha256').update(bytes).digest('hex')
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at)

let broker: ServerProcess
let api: ConnectorApi
let directory: string
let token: string
let kafka: kafkajs.Kafka
let channel: ConfirmChannel

before(async () => {
  directory = temporaryDirectory(scope)
  const [amqpPort, kafkaPort] = [await freePort(), await freePort()]
  const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=2', 'meta.data_groups=2']
  const cluster = await MetaCluster.startLayout(scope, { founders: ['meta'], joiners: ['engine'] }, { settings })
  broker = await cluster.spawnBroker('broker', { settings: [...settings, `amqp.port=${amqpPort}`, `kafka.port=${kafkaPort}`] })
  await broker.untilReady()
  api = await ConnectorApi.login(broker.httpPort)
  token = `tests:${await api.createKey('tests', 'admin')}`
  kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: kafkajs.logLevel.NOTHING })
  const connection = await connectAmqp(`amqp://127.0.0.1:${amqpPort}`)
  scope.after(() => connection.close())
  channel = await connection.createConfirmChannel()
})

const ctl = (line: string) =>
  finished(['ctl', ...line.split(' ')], { ROBUSTMQ_URL: `http://127.0.0.1:${api.port}`, ROBUSTMQ_TOKEN: token }, directory)

async function succeeds(line: string): Promise<{ stdout: string; stderr: string }> {
  const result = await ctl(line)
  assert.equal(result.code, 0, result.stderr)
  return result
}

const linesOf = (text: string) => text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]))
const write = (file: string, lines: readonly (object | string)[]): void =>
  writeFileSync(join(directory, file), lines.map((line) => `${typeof line === 'string' ? line : JSON.stringify(line)}\n`).join(''))

test('MQTT messages come back with their payloads, properties and order', async () => {
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, { protocolVersion: 5 })
  scope.after(() => client.endAsync(true).then(() => {}))
  let received: IPublishPacket[] = []
  client.on('message', (_topic, _payload, packet) => received.push(packet))
  await client.subscribeAsync('plant/#', { qos: 2, rap: true })
  const properties = {
    contentType: 'a/b',
    responseTopic: 'r',
    correlationData: BINARY,
    userProperties: { a: ['1', '2'], b: 'x'.repeat(60_000) },
  }
  const messages: [string, Buffer, IClientPublishOptions][] = [
    ...PAYLOADS.map((payload): [string, Buffer, IClientPublishOptions] => ['plant/forms', payload, { qos: 2, properties }]),
    ['plant/text', Buffer.from('ü'), { qos: 1, retain: true, properties: { payloadFormatIndicator: true } }],
    ...range(3000).map((n): [string, Buffer, IClientPublishOptions] => [`plant/${n % 7}`, Buffer.from(`${n}`), { qos: 1 }]),
  ]
  await Promise.all(messages.map((message) => client.publishAsync(...message)))
  const take = async () => {
    await until(() => received.length >= messages.length)
    const taken = received.map(({ topic, qos, retain, properties, payload }) => ({
      topic,
      qos,
      retain,
      properties,
      of: digest(payload as Buffer),
    }))
    received = []
    return taken.sort((a, b) => a.topic.localeCompare(b.topic))
  }
  const original = await take()

  assert.match((await succeeds('messages export plant/# --file plant.ndjson')).stderr, /^3006 messages exported\n/m)
  assert.equal(statSync(join(directory, 'plant.ndjson')).mode & 0o777, 0o600)
  const later = new Date().toISOString()
  assert.equal((await succeeds('messages import plant.ndjson')).stdout, '3006 messages imported\n')

  assert.deepEqual(await take(), original)
  assert.match((await ctl('messages export plant/# --file plant.ndjson')).stderr, /exists already/)
  for (const bound of ['--from', '--to'])
    assert.equal(linesOf((await succeeds(`messages export plant/text ${bound} ${later}`)).stdout).length, 1)
  assert.match((await succeeds('messages list plant/forms --from earliest -o json')).stderr, /only the beginning of 2 messages/)
})

test('a topic that moves to another log and back keeps its order', async () => {
  const publish = (payload: string) => api.ask('POST', '/publish', { topic: 'moving', payload, qos: 1 })
  await publish('0')
  for (const [at, storage] of ['rocksdb', 'segment'].entries()) {
    await api.ask('PUT', '/topic-settings/moving', { settings: { filter: 'moving', storage } })
    await publish(`${at + 1}`)
  }
  const { data } = (await api.ask('GET', '/messages?topic=moving')) as { data: { id: string }[] }
  assert.equal(new Set(data.map(({ id }) => id.split('-')[0])).size, 2)
  assert.deepEqual(
    linesOf((await succeeds('messages export moving')).stdout).map(({ payload }) => payload),
    ['0', '1', '2'],
  )
})

test('a bad line is named, and the import continues from there', async () => {
  const good = (n: number) => ({ topic: 'repair', payload: `${n}`, qos: 1 })
  const expired = { ...good(-1), expiresAt: '2020-01-01T00:00:00Z' }
  const lines = [expired, '', ...range(1200).map(good), { ...good(0), qos: 3 }, good(1200), '{"topic": "rep']
  write('bad.ndjson', lines)

  const first = await ctl('messages import bad.ndjson')
  const second = await ctl('messages import bad.ndjson --from-line 1204')

  assert.equal(first.code, 1)
  assert.match(
    first.stderr,
    /left out 1 message that had expired\n.*line 1203: qos: expected .*\n.*1200 messages imported before that line/,
  )
  assert.match(
    second.stderr,
    /line 1205: invalid JSON: the line ends early.*; expected a whole message .*\n.*1 message imported before that line; continue with --from-line 1205\n$/,
  )
  writeFileSync(join(directory, 'windows.ndjson'), `\ufeff${JSON.stringify(good(1201))}\r\n`)
  await succeeds('messages import windows.ndjson')
  write('many.ndjson', [good(1202), '', good(1203)])
  await succeeds('publish-many many.ndjson')
  assert.deepEqual(
    linesOf((await succeeds('messages export repair')).stdout).map(({ payload }) => Number(payload)),
    range(1204),
  )
})

test('an import says how many messages were not stored', async () => {
  write(
    'qos.ndjson',
    [{ qos: 0 }, { qos: 1 }, { qos: 0, retain: true }].map((flags) => ({ topic: 'levels', payload: 'x', ...flags })),
  )

  assert.match((await succeeds('messages import qos.ndjson')).stderr, /1 message reached only connected subscribers/)
  assert.match((await succeeds('messages export levels')).stderr, /^2 messages exported/)
})

async function consume(topic: string, count: number) {
  const consumer = kafka.consumer({ groupId: `reader-of-${topic}`, maxWaitTimeInMs: 50 })
  const records: { partition: number; key: string | null; value: string | null; timestamp: string; headers: unknown }[] = []
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ partition, message: { key, value, timestamp, headers } }) =>
      void records.push({ partition, key: digest(key), value: digest(value), timestamp, headers }),
  })
  await until(() => records.length >= count)
  await consumer.disconnect()
  return records.sort((a, b) => a.partition - b.partition)
}

test('Kafka records come back with keys, headers and timestamps, without aborted ones, and by key in a topic of another size', async () => {
  for (const [name, partitions] of Object.entries({ orders: 3, copy: 3, wider: 5, control: 5 }))
    await api.ask('POST', '/kafka/topics', { name, partitions })
  const createPartitioner = kafkajs.Partitioners.DefaultPartitioner
  const producer = kafka.producer({ createPartitioner, transactionalId: 'writer', idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  scope.after(() => producer.disconnect())
  const timestamp = String(Date.now() - 60_000)
  const messages = [
    ...[...PAYLOADS, null].map((value) => ({ key: BINARY, value, timestamp, headers: { h: [BINARY, Buffer.from('2')] } })),
    ...range(7000).map((n) => ({ key: `key-${n % 150}`, value: `${n}`, timestamp })),
  ]
  for (const isCommitted of [false, true]) {
    const transaction = await producer.transaction()
    for (const topic of ['orders', 'control']) await transaction.send({ topic, messages, compression: kafkajs.CompressionTypes.GZIP })
    await (isCommitted ? transaction.commit() : transaction.abort())
  }
  const [original, control] = await Promise.all([consume('orders', messages.length), consume('control', messages.length)])

  await succeeds('messages export orders --file orders.ndjson')
  for (const topic of ['copy', 'wider']) await succeeds(`messages import orders.ndjson --kafka-topic ${topic}`)

  const [copy, wider] = await Promise.all([consume('copy', messages.length), consume('wider', messages.length)])
  const byKey = (records: typeof copy) => records.toSorted((a, b) => String(a.key).localeCompare(String(b.key)))
  assert.deepEqual(copy, original)
  assert.deepEqual(byKey(wider), byKey(control))
  const keyed = (await api.ask('POST', '/kafka/topics/control/messages', { key: 'key-1', payload: 'new' })) as { partition: number }
  assert.equal(keyed.partition, control.find(({ key }) => key === digest(Buffer.from('key-1')))?.partition)
})

test('a record that its topic refuses is found within its batch', async () => {
  await api.ask('POST', '/kafka/topics', { name: 'small', partitions: 1, settings: { 'max.message.bytes': '1000' } })
  write(
    'small.ndjson',
    range(100).map((n) => ({ kafkaTopic: 'small', payload: n === 70 ? 'x'.repeat(2000) : `${n}` })),
  )

  const { stderr } = await ctl('messages import small.ndjson')

  assert.match(stderr, /line 71: .*\n.*70 messages imported before that line; continue with --from-line 71\n$/)
  assert.deepEqual(
    linesOf((await succeeds('messages export small')).stdout).map(({ payload }) => Number(payload)),
    range(70),
  )
})

async function drain(queue: string, count: number) {
  const messages: Message[] = []
  await channel.prefetch(1000)
  const { consumerTag } = await channel.consume(queue, (message) => message && messages.push(message) && channel.ack(message))
  await until(() => messages.length >= count)
  await channel.cancel(consumerTag)
  return messages.map(({ fields: { exchange, routingKey }, properties, content }) => ({
    exchange,
    routingKey,
    properties,
    of: digest(content),
  }))
}

for (const [kind, table] of Object.entries({ priority: { 'x-max-priority': 5 }, stream: { 'x-queue-type': 'stream' } }))
  test(`a ${kind} queue is exported whole, and nothing is consumed`, async () => {
    const copy = `${kind}-copy`
    await channel.assertQueue(kind, { arguments: table })
    await channel.assertQueue(copy, { arguments: table })
    await channel.bindQueue(kind, 'amq.direct', kind)
    const typed = (type: string, value: unknown) => ({ '!': type, value })
    const headers = {
      numbers: [
        1,
        70_000,
        2 ** 40,
        0.5,
        typed('float', 1.5),
        typed('double', 2),
        typed('timestamp', 7),
        typed('decimal', { places: 2, digits: 5 }),
      ],
      nested: { '@type': 'own', binary: BINARY, nothing: null, flag: true },
    }
    const options = { headers, timestamp: 1_700_000_000, messageId: 'm', correlationId: 'c', expiration: '3600000', persistent: true }
    for (const payload of [...PAYLOADS, ...PAYLOADS, ...PAYLOADS]) channel.publish('amq.direct', kind, payload, options)
    for (const n of range(2500)) channel.sendToQueue(kind, Buffer.from(`${n}`), { priority: n % 3 })
    await channel.waitForConfirms()
    const count = 3 * PAYLOADS.length + 2500
    const unacknowledged = kind === 'priority' && (await channel.get(kind))

    await succeeds(`messages export --queue ${kind} --file ${kind}.ndjson`)
    await succeeds(`messages import ${kind}.ndjson --queue ${copy}`)

    const contentOf = (text: string) => linesOf(text).map(({ queue: _, storedAt: __, ...content }) => content)
    const exported = contentOf(readFileSync(join(directory, `${kind}.ndjson`), 'utf8'))
    await succeeds(`messages export --queue ${copy} --file ${copy}.ndjson`)
    assert.equal(exported.length, count)
    assert.deepEqual(contentOf(readFileSync(join(directory, `${copy}.ndjson`), 'utf8')), exported)
    if (unacknowledged === false) return
    channel.nack(unacknowledged)
    await until(async () => (await channel.checkQueue(kind)).messageCount === count)
    assert.deepEqual(await drain(copy, count), await drain(kind, count))
  })

test('messages with very many or very large properties and headers go back in', async () => {
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, { protocolVersion: 5, reconnectPeriod: 0 })
  scope.after(() => client.endAsync(true).then(() => {}))
  for (const values of [range(1001).map(String), range(65_535).map(String), range(40).map(() => 'x'.repeat(65_535))])
    await client.publishAsync('laden', 'x', { qos: 1, properties: { contentType: 'a/b', userProperties: { n: values } } })
  await api.ask('POST', '/kafka/topics', { name: 'laden-records', partitions: 1 })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  await producer.connect()
  scope.after(() => producer.disconnect())
  const large = Buffer.alloc(900_000, BINARY)
  // With a partition, kafkajs does not hash the key, which takes it quadratic time.
  for (const message of [{ headers: { n: range(5000).map(String) } }, { headers: { large } }, { key: large }])
    await producer.send({ topic: 'laden-records', messages: [{ value: 'x', partition: 0, ...message }] })
  await channel.assertQueue('laden')
  channel.sendToQueue('laden', Buffer.from('x'), { headers: { n: range(20_000).map((n) => n % 100) }, messageId: 'm' })
  await channel.waitForConfirms()

  for (const [at, [source, count]] of Object.entries({ laden: 3, 'laden-records': 3, '--queue laden': 1 }).entries()) {
    const exported = async (file: string) => {
      await succeeds(`messages export ${source} --file ${file}`)
      return linesOf(readFileSync(join(directory, file), 'utf8')).map(({ storedAt: _, offset: __, ...content }) =>
        digest(Buffer.from(JSON.stringify(content))),
      )
    }
    const original = await exported(`laden-${at}.ndjson`)
    await succeeds(`messages import laden-${at}.ndjson`)
    assert.equal(original.length, count)
    assert.deepEqual(await exported(`twice-${at}.ndjson`), [...original, ...original])
  }
})

test('a bad property among very many is named', async () => {
  const pairs = (count: number) => range(count).map(() => ['n', ''])
  for (const [userProperties, problem] of [
    [[...pairs(5000), ['n', 7]], /line 1: properties.userProperties.5000.1: expected/],
    [pairs(100_001), /line 1: properties.userProperties: expected at most 100000 entries/],
  ] as const) {
    write('overladen.ndjson', [{ topic: 'overladen', payload: 'x', properties: { userProperties } }])
    assert.match((await ctl('messages import overladen.ndjson')).stderr, problem)
  }
})

test('an import stops at the length limit of a queue, whatever its overflow', async () => {
  write(
    'long.ndjson',
    range(10).map((n) => ({ payload: `old ${n}` })),
  )
  for (const [queue, table] of Object.entries({ short: { 'x-max-length': 5 }, narrow: { 'x-max-length-bytes': 25 } })) {
    await channel.assertQueue(queue, { arguments: table })
    for (const n of range(2)) channel.sendToQueue(queue, Buffer.from(`new ${n}`))
    await channel.waitForConfirms()

    assert.match((await ctl(`messages import long.ndjson --queue ${queue}`)).stderr, /line 4: the queue '\w+' is full\n.*--from-line 4\n$/)
    assert.deepEqual(
      linesOf((await succeeds(`messages export --queue ${queue}`)).stdout).map(({ payload }) => payload),
      ['new 0', 'new 1', 'old 0', 'old 1', 'old 2'],
    )
  }
})

test('a compacted topic keeps a newer record, and takes the others in the order of the file, whatever their timestamps', async () => {
  await api.ask('POST', '/kafka/topics', { name: 'prices', partitions: 1, settings: { 'cleanup.policy': 'compact' } })
  await api.ask('POST', '/kafka/topics/prices/messages', { key: 'key-0', payload: 'live' })
  const startMs = Date.now() - 60_000
  write(
    'prices.ndjson',
    range(2500).map((n) => ({ kafkaTopic: 'prices', key: `key-${n % 5}`, payload: `${n}`, timestamp: startMs - n })),
  )

  const { stdout, stderr } = await succeeds('messages import prices.ndjson')

  assert.match(stderr + stdout, /500 messages did not replace the newer value.*\n2000 messages imported/)
  const latest = new Map(linesOf((await succeeds('messages export prices')).stdout).map(({ key, payload }) => [key, payload]))
  assert.deepEqual([...latest.values()], ['live', '2496', '2497', '2498', '2499'])
})

test('an interrupted import names the line to continue from, also while it waits for input', async () => {
  const lines = range(1500).map((n) => ({ topic: 'stopped', payload: `${n}`, qos: 1 }))
  write('stopped.ndjson', lines)
  const run = launch(['ctl', 'messages', 'import', '-'], { ROBUSTMQ_URL: `http://127.0.0.1:${api.port}`, ROBUSTMQ_TOKEN: token })
  run.child.stdin?.on('error', () => {}).write(readFileSync(join(directory, 'stopped.ndjson')))
  await until(async () => ((await api.ask('GET', '/messages?topic=stopped&limit=1')) as { data: unknown[] }).data.length > 0)

  run.child.kill('SIGINT')

  assert.equal(await run.exited, 1)
  assert.match(run.stderr, /interrupted\n.*1000 messages imported before that line; continue with --from-line 1001\n$/)
  await succeeds('messages import stopped.ndjson --from-line 1001')
  assert.deepEqual(
    linesOf((await succeeds('messages export stopped')).stdout).map(({ payload }) => Number(payload)),
    range(1500),
  )
})

test('a failed export leaves no file', async () => {
  const { code, stderr } = await ctl('messages export --queue missing --file missing.ndjson')

  assert.equal(code, 1)
  assert.match(stderr, /no queue 'missing'/)
  assert.ok(!existsSync(join(directory, 'missing.ndjson')) && !existsSync(join(directory, 'missing.ndjson.part')))
})
