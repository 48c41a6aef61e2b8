// SPDX-License-Identifier: Apache-2.0
// The console in Chromium, with real clients of all four protocols on a node that has workers.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connectAsync } from 'mqtt'
import type { Page } from 'playwright-core'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage, screenshot } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { startClient, untilDisconnected, withoutClient } from '../rocketmq/clients.ts'
import { HOUR_MS, startSimple } from '../rocketmq/consumers.ts'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { amqpChannel, kafkaConsumer, kafkaProducer, type ProtocolPorts, portSettings, protocolPorts } from './protocol-clients.ts'

const USER = { username: 'shop', password: 'never-in-a-trace' }
const TOPICS = { MQTT: 'plant/line1', Kafka: 'clicks', AMQP: 'orders', RocketMQ: 'payments' }

/** A producer and a consumer for each protocol. `exchange` passes 4, 3, 2 and 1 messages between them, in the order of `TOPICS`. */
async function startClients(scope: TestContext, { port }: ServerProcess, ports: ProtocolPorts) {
  const mqtt = await connectAsync(`mqtt://127.0.0.1:${port}`, { clientId: 'display', reconnectPeriod: 0 })
  scope.after(() => mqtt.endAsync(true))
  await mqtt.subscribeAsync('plant/#', { qos: 1 })
  const kafka = await kafkaConsumer(scope, ports, 'analytics', 'reports', 'clicks')
  const producer = await kafkaProducer(scope, ports, 'web', USER)
  const channel = await amqpChannel(scope, ports, 'billing', USER)
  const delivered: unknown[] = []
  await channel.assertExchange('events', 'topic')
  await channel.assertQueue('orders')
  await channel.bindQueue('orders', 'events', 'order.*')
  await channel.consume('orders', (message) => delivered.push([String(message?.content), message?.properties.headers]), { noAck: true })
  const endpoints = `127.0.0.1:${ports.rocketmq}`
  const consumer = await startSimple(scope, { endpoints, topic: 'payments', group: 'ledger', filter: 'card', awaitDuration: 20_000 })
  const sender = await startClient(scope, 'Producer', { endpoints })
  await kafka.fetched
  const exchange = async (value: string): Promise<void> => {
    for (let at = 0; at < 4; at++) await mqtt.publishAsync('plant/line1', value, { qos: 1 })
    await producer.send({ topic: 'clicks', messages: [0, 0, 0].map((partition) => ({ partition, value })) })
    for (const key of ['order.new', 'order.paid']) channel.publish('events', key, Buffer.from(value))
    await sender.send({ topic: 'payments', tag: 'card', body: Buffer.from(value) })
    for (const message of await consumer.receive(1, HOUR_MS)) await consumer.ack(message)
  }
  return { kafka, channel, delivered, exchange }
}

interface Fixture extends Awaited<ReturnType<typeof startClients>> {
  readonly page: Page
  readonly ports: ProtocolPorts
  readonly scope: TestContext
}

const visit = (page: Page, path: string) => page.goto(new URL(`#/${path}`, page.url()).href)

async function submit(page: Page, opener: string, button: string, fields: Readonly<Record<string, string>> = {}): Promise<void> {
  const dialog = page.getByRole('dialog')
  if (!(await dialog.isVisible())) await page.getByRole('button', { name: opener, exact: true }).click()
  for (const [label, text] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(text)
  await screenshot(page, `dialog-${opener.replaceAll(' ', '-')}`)
  await dialog.getByRole('button', { name: button }).click()
}

const openConnection = async (page: Page, protocol: string): Promise<void> => {
  await visit(page, 'clients')
  await page
    .getByRole('table', { name: `${protocol} connections` })
    .getByRole('link')
    .first()
    .click()
}

const STEPS: Readonly<Record<string, (fixture: Fixture) => Promise<void>>> = {
  'the overview counts and charts every protocol': async ({ page, exchange }) => {
    await exchange('first')
    const table = page.getByRole('table', { name: 'Protocols' })
    for (const [at, name] of Object.keys(TOPICS).entries()) {
      const cells = table.getByRole('row', { name: new RegExp(`^${name}`) }).getByRole('cell')
      await eventually(async () => assert.deepEqual((await cells.allTextContents()).slice(-2), [`${4 - at}`, `${4 - at}`], name))
      for (const way of ['in', 'out'])
        await page
          .getByRole('region', { name: `Messages ${way} by protocol` })
          .getByText(name)
          .waitFor()
    }
    await page.locator('.facts div', { hasText: /^Messages in10 / }).waitFor()
    await screenshot(page, 'overview')
    await visit(page, 'clients')
    await page.getByRole('link', { name: 'billing' }).waitFor()
    await screenshot(page, 'clients')
  },
  'a connection shows what it consumes, and can be diagnosed': async ({ page }) => {
    for (const [protocol, consumes, finding] of [
      ['Kafka', 'group reports, partitions 0, 1', "In the group 'reports', the client is assigned partitions 0, 1 of 2."],
      ['AMQP', 'channel 1, auto-ack', "The queue is bound to 'events' (topic, key 'order.*')."],
      ['RocketMQ', 'group ledger, simple consumer, tags card', "The client takes only the tags 'card'."],
    ] as const) {
      await openConnection(page, protocol)
      await page.getByRole('region', { name: 'Consumes' }).getByText(consumes).waitFor()
      await page.getByLabel('Why does this client').fill(TOPICS[protocol])
      await page.keyboard.press('Enter')
      await page.getByText(finding).waitFor()
      await page.getByText('Nothing is blocking delivery').waitFor()
      await screenshot(page, `connection-${protocol}`)
    }
  },
  'a trace shows the messages of every protocol, and no credentials': async ({ page, exchange, ports, scope }) => {
    await Promise.all([page.waitForResponse(/v1\/trace/), visit(page, 'trace?address=127.0.0.1')])
    await kafkaProducer(scope, ports, 'late', USER)
    await amqpChannel(scope, ports, 'late', USER)
    await exchange('<b>traced</b>')
    const lines = page.locator('.stream li')
    for (const packet of ['→ PUBLISH', '→ Produce', '← Fetch', '→ basic.publish', '← basic.deliver', '→ SendMessage', '← ReceiveMessage'])
      await lines.filter({ hasText: packet }).filter({ hasText: '<b>traced</b>' }).first().waitFor()
    for (const packet of ['SaslAuthenticate', 'connection.start-ok']) await lines.filter({ hasText: packet }).first().waitFor()
    assert.ok(!(await page.content()).includes(USER.password))
    await screenshot(page, 'trace')
    await Promise.all([page.waitForResponse(/v1\/trace/), visit(page, 'trace?topic=orders&protocol=amqp')])
    await exchange('by queue')
    const keys = lines.locator('.rest > code:first-child')
    await eventually(async () => assert.deepEqual(await keys.allTextContents(), ['order.paid', 'order.new']))
  },
  'test messages reach the consumers of an exchange, a queue and a partition': async ({ page, delivered, kafka }) => {
    const send = (fields: Record<string, string>) => submit(page, 'Send test message', 'Send', fields)
    await visit(page, 'exchanges/events')
    await send({ 'Routing key': 'orders.new', Payload: 'grüße', Headers: 'attempt=2' })
    await page.getByText('No binding matches').waitFor()
    await send({ 'Routing key': 'order.new' })
    await page.getByText('The message was stored in orders.').waitFor()
    await visit(page, 'queues/orders')
    await page.getByRole('heading', { name: 'orders' }).waitFor()
    await send({ Payload: 'direct' })
    await eventually(() =>
      assert.deepEqual(delivered.slice(-2), [
        ['grüße', { attempt: 2 }],
        ['direct', {}],
      ]),
    )
    await visit(page, 'kafka-topics/clicks')
    await page.getByRole('heading', { name: 'clicks' }).waitFor()
    await send({ Partition: '1', Key: 'k', Payload: '{"id": 9007199254740993}' })
    await page.getByText('The record was stored in partition 1 at offset 0.').waitFor()
    await eventually(() => assert.equal(kafka.received.at(-1), '1 k {"id": 9007199254740993}'))
  },
  'a dead letter opens with its exact payload and its properties': async ({ page, channel }) => {
    const held = { 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once', 'x-overflow': 'reject-publish' }
    await channel.assertQueue('retries', { deadLetterExchange: 'events', messageTtl: 0, arguments: held })
    channel.sendToQueue('retries', Buffer.from('{"id":9007199254740993}'), { messageId: 'm-1' })
    await visit(page, 'queues/retries')
    await page.getByRole('button', { name: 'Purge dead letters' }).waitFor()
    await visit(page, 'queues/retries?show=dead-letters&payload=json')
    await page
      .getByRole('list', { name: 'Dead letters' })
      .getByRole('button', { name: /9007199254740993/ })
      .click()
    await page.getByText('"messageId": "m-1"').waitFor()
    await screenshot(page, 'dead-letters')
  },
  'a connection is disconnected, and then banned': async ({ page, ports, scope }) => {
    await openConnection(page, 'AMQP')
    await submit(page, 'Disconnect', 'Disconnect')
    await page.getByText('This connection is closed.').waitFor()
    await visit(page, 'diagnosis?client=billing&topic=orders')
    await page.getByText('The client has disconnected').waitFor()
    await screenshot(page, 'diagnosis')
    await amqpChannel(scope, ports, 'billing', USER)
    await openConnection(page, 'AMQP')
    await submit(page, 'Ban', 'Ban')
    await page.getByText('This connection is closed.').waitFor()
    await assert.rejects(amqpChannel(scope, ports, 'billing', USER), /ACCESS.REFUSED/)
  },
  'an alarm whose text changes is listed once, and every exposed listener is named': async ({ page }) => {
    const addresses = ['http 0.0.0.0:58080', 'mqtt 127.0.0.1:1883', 'quic 0.0.0.0:1', 'amqp 0.0.0.0:2', 'rocketmq 0.0.0.0:3']
    const responses = {
      nodes: [
        { nodeId: 1, answers: true, ready: true, addresses, warnings: ['alarms: 12 s behind', 'sinks: 13 s behind', 'tls: expiring'] },
      ],
      alarms: [{ node: 1, severity: 'warning', message: '9 s behind', raisedAt: new Date().toISOString() }],
      users: [],
    }
    for (const [name, data] of Object.entries(responses))
      await page.route(`**/api/v1/${name}*`, (route) => route.fulfill({ json: { data } }))
    await visit(page, '')
    const warnings = page.getByRole('list', { name: 'Warnings' })
    await eventually(async () => assert.match((await warnings.textContent()) ?? '', /^Node 1 9 s behind · for [^N]*Node 1 tls: expiring $/))
    await visit(page, 'access')
    await page.getByText(`Other machines can reach ${addresses.slice(2).join(', ')}.`).waitFor()
  },
}

test('the console of a node with workers', { skip: withoutClient }, async (context) => {
  const ports = await protocolPorts()
  const settings = [`admin.password=${PASSWORD}`, 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`, ...portSettings(ports)]
  const node = await ServerProcess.start({ context, directory: temporaryDirectory(context), settings })
  const api = await ConnectorApi.login(node.httpPort)
  await api.ask('POST', '/users', { ...USER, allowAnonymous: true })
  await api.ask('POST', '/kafka/topics', { name: 'clicks', partitions: 2 })
  const browser = await launchChromium()
  context.after(() => browser.close())
  await context.test('with clients of all protocols', async (running) => {
    const clients = await startClients(running, node, ports)
    const page = await openPage(running, browser, `http://127.0.0.1:${node.httpPort}/`, { viewport: { width: 1280, height: 800 } })
    await logIn(page, PASSWORD)
    for (const [name, step] of Object.entries(STEPS)) await running.test(name, (scope) => step({ ...clients, page, ports, scope }))
  })
  await untilDisconnected(node)
})
