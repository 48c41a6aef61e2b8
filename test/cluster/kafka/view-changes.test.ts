// SPDX-License-Identifier: Apache-2.0
// Views that are created at run time, and whose topics then change logs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage, screenshot } from '../console-browser.ts'
import { eventually, until } from '../eventually.ts'
import { ctl, SETTINGS } from '../nodes/stripe-traffic.ts'
import { done, refused } from '../operator-command.ts'
import { RocketmqWireClient } from '../rocketmq/wire-client.ts'
import { freePort } from '../server-process.ts'
import { startKafkaCluster, startKafkaNode } from './kafka-nodes.ts'
import { runKcat } from './kcat.ts'
import { WireClient } from './wire-client.ts'
import { WireShareConsumer } from './wire-share-consumer.ts'

const TOPICS = Array.from({ length: 6 }, (_, at) => `plant/${at}`)
const ONE_STRIPE = [...SETTINGS, 'engine.stripes=1']
const USER_PASSWORD = 'ann-reads-views'
const INVISIBLE_MS = 600_000

async function publish(api: ConnectorApi, round: string): Promise<readonly string[]> {
  await Promise.all(TOPICS.map((topic) => api.ask('POST', '/publish', { topic, payload: `${round} ${topic}`, qos: 1 })))
  return TOPICS.map((topic) => `${round} ${topic}`)
}

const place = (api: ConnectorApi, settings: object) =>
  api.ask('PUT', '/topic-settings/plant', { settings: { filter: 'plant/#', ...settings } })

async function expectMessages(expected: readonly string[], read: () => Promise<readonly string[]>): Promise<void> {
  const received: string[] = []
  await until(async () => received.push(...(await read())) >= expected.length)
  assert.deepEqual(received.sort(), expected.toSorted())
}

const consume = (bootstrap: string, reset: string) => () => runKcat(bootstrap, `-G readers -q -e -X auto.offset.reset=${reset} plant`)

test('groups lose nothing through changes of storage, model and order, a move back, a kill and a split', async (context) => {
  const rocketmqPort = await freePort()
  const node = await startKafkaNode(context, { settings: [...ONE_STRIPE, `rocketmq.port=${rocketmqPort}`] })
  let api = await ConnectorApi.login(node.process.httpPort)
  const receive = () => {
    const client = new RocketmqWireClient(context, `127.0.0.1:${rocketmqPort}`)
    return async () => (await client.receive({ group: 'billing', topic: 'plant' }, 32, INVISIBLE_MS)).map(({ body }) => String(body))
  }
  assert.match((await ctl(node.process, 'kafka-views', 'create', 'plant', 'plant/#')).stderr, /has one partition/)
  await done(ctl(node.process, 'rocketmq-topics', 'create', 'plant', 'plant/#'))
  const first = await publish(api, 'first')
  await expectMessages(first, consume(node.bootstrap, 'earliest'))
  await expectMessages(first, receive())
  const joinShareGroup = async () => new WireShareConsumer(await WireClient.connect(context, node.kafkaPort), 'plant', 'one').join()
  const member = await joinShareGroup()
  assert.deepEqual(await member.poll({ waitMsMax: 0 }), [])
  await member.leave()

  const unread = [...(await publish(api, 'backlog'))]
  for (const settings of [{ storage: 'rocksdb' }, { model: 'independent' }, { order_by: [1] }, { storage: 'segment' }]) {
    const reply = JSON.stringify(await place(api, settings))
    assert.match(reply, /Kafka view 'plant'[^"]*order holds only per partition/)
    assert.match(reply, /RocketMQ topic 'plant'[^"]*order holds only per log/)
    unread.push(...(await publish(api, Object.values(settings).join())))
  }
  await node.process.kill()
  const { process } = await node.again()
  api = await ConnectorApi.login(process.httpPort)
  await done(ctl(process, 'cluster', 'split', 'stripes', '--to', '2', '--force'))
  unread.push(...(await publish(api, 'split')))

  await eventually(async () => assert.equal(((await api.ask('GET', '/kafka/groups/readers')) as { lag: number }).lag, unread.length))
  await expectMessages(unread, consume(node.bootstrap, 'latest'))
  await expectMessages(unread, receive())
  const returned = await joinShareGroup()
  await expectMessages(unread, () => returned.poll({ waitMsMax: 100 }))
  assert.match((await ctl(process, 'kafka-views', 'delete', 'plant')).stderr, /groups lose their offsets/)
  await refused(ctl(process, 'kafka-topics', 'show', 'plant'), /no Kafka topic 'plant'/)
})

test('a new view shows the messages of earlier settings, and all brokers number its partitions alike', async (context) => {
  const { cluster, bootstrap } = await startKafkaCluster(context, { settings: ONE_STRIPE })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  const earlier = await publish(api, 'earlier')
  await place(api, { replicas: 1 })
  await api.ask('POST', '/kafka/views', { name: 'plant', filter: 'plant/#' })
  await expectMessages(earlier, consume(bootstrap, 'earliest'))

  const unread = await publish(api, 'one replica')
  await place(api, { replicas: 1, copies: 1 })
  await expectMessages([...unread, ...(await publish(api, 'one copy'))], consume(bootstrap, 'latest'))
  const apis = await Promise.all([1, 2, 3].map((node) => ConnectorApi.login(cluster.process(node).httpPort)))
  await eventually(async () => {
    const replies = (await Promise.all(apis.map((one) => one.ask('GET', '/kafka/topics/plant/partitions')))) as {
      data: { group?: number }[]
    }[]
    const [logs, ...others] = replies.map(({ data }) => data.map(({ group }) => group))
    assert.deepEqual([logs?.length, ...others], [3, logs, logs])
  })
})

test('running consumers follow a change of storage without waiting for their periodic metadata refresh', async (context) => {
  const { cluster, bootstrap } = await startKafkaCluster(context, { settings: ONE_STRIPE })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await api.ask('POST', '/kafka/views', { name: 'plant', filter: 'plant/#' })
  const before = await publish(api, 'before')

  const byKcat = runKcat(bootstrap, `-G kcat -q -c ${2 * TOPICS.length} -X auto.offset.reset=earliest plant`)
  const byKafkajs: string[] = []
  const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })
  const [consumer, admin] = [kafka.consumer({ groupId: 'kafkajs' }), kafka.admin()]
  try {
    await consumer.subscribe({ topic: 'plant', fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void byKafkajs.push(String(message.value)) })
    await admin.connect()
    for (const groupId of ['kcat', 'kafkajs'])
      await until(async () => (await admin.fetchOffsets({ groupId }))[0]?.partitions[0]?.offset === String(before.length))

    await place(api, { storage: 'rocksdb' })
    const all = [...before, ...(await publish(api, 'after'))].sort()
    await eventually(async () => assert.deepEqual(byKafkajs.toSorted(), all))
    assert.deepEqual((await byKcat).sort(), all)
  } finally {
    await Promise.all([consumer.disconnect(), admin.disconnect()])
  }
})

test('on one node', async (context) => {
  const { process, bootstrap } = await startKafkaNode(context, { settings: ONE_STRIPE, config: '# No views.' })
  const api = await ConnectorApi.login(process.httpPort)
  const kafka = new Kafka({ clientId: 'reader', brokers: [bootstrap], logLevel: logLevel.NOTHING })
  await api.ask('POST', '/kafka/topics', { name: 'orders' })
  await api.ask('POST', '/publish', { topic: 'orders', payload: 'from MQTT', qos: 1 })

  await context.test('a reload says that its view has one partition', async () => {
    await process.reload('[[kafka.topic]]\nname = "plant"\nfilter = "plant/#"\n')
    await process.untilWritten("the Kafka view 'plant' has one partition")
  })

  await context.test('a group that has committed nothing starts an added partition at its first message', async (inner) => {
    const [consumer, admin] = [kafka.consumer({ groupId: 'idle', maxWaitTimeInMs: 100 }), kafka.admin()]
    inner.after(() => Promise.all([consumer.disconnect(), admin.disconnect()]))
    const fetched = new Promise((resolve) => consumer.on(consumer.events.FETCH, resolve))
    await consumer.subscribe({ topic: 'plant' })
    await consumer.run({ autoCommit: false, eachMessage: async () => {} })
    await fetched
    await place(api, { storage: 'rocksdb' })
    await until(async () => ((await api.ask('GET', '/kafka/topics/plant')) as { partitions: number }).partitions === 2)
    await admin.connect()
    const [topic] = await admin.fetchOffsets({ groupId: 'idle', topics: ['plant'] })
    assert.deepEqual(
      topic?.partitions.map(({ offset }) => offset),
      ['-1', '0'],
    )
  })

  await context.test('taken names and unusable filters are refused', async () => {
    for (const [path, name, filter, reason] of [
      ['/kafka/views', 'orders', 'a/#', /there is a Kafka topic/],
      ['/kafka/views', 'plant', 'a/#', /exists already/],
      ['/kafka/views', 'a/b', 'a/#', /letters, digits/],
      ['/kafka/views', 'a', 'a/#/b', /expected a topic filter/],
      ['/kafka/views', 'a', '$share/g/a', /without/],
      ['/kafka/views', 'a', '$robustmq-internal/#', /internal topics/],
      ['/rocketmq/topics', 'orders', 'a/#', /has messages/],
      ['/rocketmq/topics', '%DLQ%billing', 'a/#', /dead-letter/],
    ] as const)
      for (const query of ['?dryRun=true', '']) await assert.rejects(api.ask('POST', path + query, { name, filter }), reason)
  })

  await context.test("retention on a view's name is refused, whichever comes first", async () => {
    const retain = (name: string, filter: string) => done(ctl(process, 'topic-settings', 'update', name, `filter=${filter}`, 'max_age=30d'))
    await assert.rejects(retain('of-name', 'plant'), /do not apply to the Kafka view 'plant'.* its filter 'plant\/#'/)
    await retain('earlier', 'doors')
    for (const path of ['/kafka/views', '/rocketmq/topics'])
      await assert.rejects(api.ask('POST', path, { name: 'doors', filter: 'doors/+' }), /retention settings on 'doors' do not apply/)
  })

  await context.test("a transform's preview and the diagnosis say that a view is needed", async (inner) => {
    const advice = /need a view: robustmq ctl kafka-views create orders-mqtt orders/
    const settings = { type: 'republish', filter: 'in/#', topic: 'orders' }
    assert.match(await done(ctl(process, 'connectors', 'preview', 'type=republish', 'filter=in/#', 'topic=orders', '--last', '5')), advice)
    assert.match(JSON.stringify(await api.ask('PUT', '/connectors/copy?dryRun=true', { settings })), advice)
    const preview = async (payload: string) =>
      JSON.stringify(
        await api.ask('POST', '/connector-preview', { settings: { ...settings, topic: '${payload}' }, topic: 'in/1', payload }),
      )
    assert.match(await preview('orders'), advice)
    assert.doesNotMatch(await preview('other'), /hints/)
    const admin = kafka.admin()
    inner.after(() => admin.disconnect())
    await admin.connect()
    assert.match(JSON.stringify(await api.ask('GET', '/diagnosis?clientId=reader&topic=orders')), advice)
  })

  await context.test('the console creates and deletes a view', async (inner) => {
    const browser = await launchChromium()
    context.after(() => browser.close())
    const page = await openPage(inner, browser, `http://127.0.0.1:${process.httpPort}/#/kafka-views`)
    await logIn(page, PASSWORD)
    const press = (name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
    await page.getByRole('button', { name: 'Create a view' }).click()
    await page.getByRole('dialog').getByLabel('Name').fill('telemetry')
    await page.getByRole('dialog').getByLabel('MQTT filter').fill('sensors/#')
    await press('Create')
    await page.getByText('has one partition').waitFor()
    await press('Apply')
    const row = page.getByRole('row', { name: /^telemetry/ })
    await row.getByRole('button', { name: 'Delete' }).click()
    await page.getByText('groups lose their offsets').waitFor()
    await screenshot(page, 'kafka-views')
    await press('Delete')
    await row.waitFor({ state: 'detached' })
  })

  await context.test("a tenant's view needs the permission to subscribe to its filter", async () => {
    await api.ask('PUT', '/tenants/acme', {})
    const ask = (method: string, path: string, body: object) => api.ask(method, `${path}?tenant=acme`, body)
    await ask('POST', '/users', { username: 'ann', password: USER_PASSWORD })
    await ask('POST', '/kafka/views', { name: 'orders', filter: '#' })
    await ask('POST', '/publish', { topic: 'meter', payload: 'at QoS 0', qos: 0 })
    const login = `-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=acme+ann -X sasl.password=${USER_PASSWORD}`
    await expectMessages(['at QoS 0'], () => runKcat(bootstrap, `${login} -C -q -e -t orders`))
    await ask('PUT', '/rules/closed', { permission: 'deny', action: 'subscribe', topics: ['meter'] })
    await eventually(async () => assert.match((await runKcat(bootstrap, `${login} -L -t orders`)).join(), /authorization failed/))
  })
})
