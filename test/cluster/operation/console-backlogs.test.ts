// SPDX-License-Identifier: Apache-2.0
// Backlogs, Kafka records, editing and layout in the console, on a node whose workers measure some of the backlogs.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connectAsync } from 'mqtt'
import type { Page } from 'playwright-core'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { checkLayout, LAPTOP, launchChromium, logIn, openPage, openSection, PHONE, visit } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { freePort, freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { amqpChannel, kafkaProducer, type ProtocolPorts, portSettings, protocolPorts } from './protocol-clients.ts'

const BACKLOGS = [
  ['invoices', 'AMQP queue', 50],
  ['reports', 'Kafka group', 40],
  ['ledger', 'RocketMQ group', 30],
  ['$share/workers/jobs/#', 'MQTT shared', 20],
  ['archive', 'MQTT session', 10],
] as const

async function createBacklogs(scope: TestContext, api: ConnectorApi, mqttPort: number, ports: ProtocolPorts): Promise<void> {
  const channel = await amqpChannel(scope, ports, 'billing')
  await channel.assertQueue('invoices')
  for (let at = 0; at < 50; at++) channel.sendToQueue('invoices', Buffer.from('due'))
  await api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 1 })
  const producer = await kafkaProducer(scope, ports, 'web')
  const record = { value: 'two valves', timestamp: '1700000000000', headers: { source: 'shop', span: Buffer.of(0, 255) } }
  await producer.send({ topic: 'orders', messages: Array.from({ length: 40 }, (_, at) => ({ ...record, key: `customer-${at}` })) })
  await api.ask('POST', '/kafka/groups/reports/reset', { topic: 'orders', to: 'earliest' })
  await api.ask('PATCH', '/rocketmq/groups/ledger', {})
  await api.ask('POST', '/rocketmq/groups/ledger/reset', { topic: 'payments', to: 'earliest' })
  for (const [clientId, filter] of Object.entries({ worker: '$share/workers/jobs/#', archive: 'plant/#' })) {
    const client = await connectAsync(`mqtt://127.0.0.1:${mqttPort}`, { clientId, clean: false })
    await client.subscribeAsync(filter, { qos: 1 })
    await client.endAsync()
  }
  for (const [topic, count] of Object.entries({ payments: 30, 'jobs/print': 20, 'plant/line1': 10 }))
    await api.ask('POST', '/publish/bulk', new Array(count).fill({ topic, payload: JSON.stringify('x'.repeat(1000)), qos: 1 }))
}

/** Submits the open dialog, accepts any effects, and waits for `notice`. */
async function submit(page: Page, button: string, notice: string): Promise<void> {
  await page.getByRole('dialog').getByRole('button', { name: button }).click()
  const apply = page.getByRole('button', { name: 'Apply' })
  await apply.or(page.getByText(notice)).waitFor()
  if (await apply.isVisible()) await apply.click()
  await page.getByText(notice).waitFor()
}

const STEPS: Readonly<Record<string, (page: Page, api: ConnectorApi) => Promise<void>>> = {
  'the overview ranks the backlogs of all protocols, and each links to its history': async (page) => {
    const table = page.getByRole('table', { name: 'Largest backlogs' })
    const expected = BACKLOGS.map((row) => row.join(''))
    await table.getByRole('row').nth(BACKLOGS.length).waitFor()
    await table.getByRole('row', { name: /^warehouse Connector up to \d+$/ }).waitFor()
    const others = table.locator('tbody tr', { hasNotText: 'warehouse' })
    await eventually(async () => assert.deepEqual(await others.allTextContents(), expected))
    for (const [name, type, count] of BACKLOGS.slice(0, -1)) {
      await table.getByRole('link', { name }).click()
      await page.getByRole('img', { name: `Now: messages ${count}` }).waitFor()
      await checkLayout(page, type)
      await page.goBack()
    }
  },
  'the message logs name the readers that hold disk space, and how to release it': async (page) => {
    await visit(page, 'cluster?show=logs')
    const row = page.getByRole('table', { name: 'Unread messages' }).getByRole('row', { name: /^archive / })
    await row.getByText('robustmq ctl sessions delete archive').waitFor()
    await checkLayout(page, 'unread')
  },
  'a tenant sees none of them, and the menu fits a laptop with any group expanded': async (page, api) => {
    await api.ask('PUT', '/tenants/acme', {})
    for (const path of ['/backlogs?', '/backlogs/history?kind=queue&name=invoices&'])
      await eventually(async () => assert.match(JSON.stringify(await api.ask('GET', `${path}tenant=acme`)), /"data":\[\]/))
    await page.reload()
    await page.getByLabel('Tenant').waitFor()
    for (const group of await page.locator('.side summary').all()) {
      await group.click()
      assert.equal(await page.evaluate("document.querySelector('.side').scrollHeight"), LAPTOP.height)
    }
    await openSection(page, 'RocketMQ groups')
    await page.setViewportSize(PHONE)
    await page.getByRole('link', { name: 'ledger' }).click({ trial: true })
    await checkLayout(page, 'rocketmq-groups')
  },
  'a Kafka record shows its key, timestamp and headers, also in a search': async (page, api) => {
    await visit(page, 'kafka-topics/orders?show=messages&from=36')
    await page.getByRole('button', { name: 'customer-37' }).click()
    for (const text of ['2023-11-14T22:13:20.000Z', 'source: shop', 'span: AP8= base64']) await page.getByText(text).waitFor()
    await checkLayout(page, 'record')
    const found = await api.ask('GET', `/messages?topic=orders&where=${encodeURIComponent('properties["kafka.key"] == "customer-7"')}`)
    assert.match(JSON.stringify(found), /"offset":7,"timestamp":1700000000000,"key":"customer-7"/)
  },
  'an edit replaces an ACL rule in one request and keeps its other conditions': async (page, api) => {
    const rule = {
      order: 3,
      permission: 'deny',
      action: 'publish',
      topics: ['a/#'],
      clientIds: ['CN=a,O=b', ' c'],
      qos: [0, 2],
      retain: false,
    }
    await api.ask('PUT', '/rules/no-secrets', rule)
    await visit(page, 'access?show=rules')
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByLabel('Topics').fill('a/#\nsecret/#')
    await checkLayout(page, 'rule-form')
    await submit(page, 'Save', 'Rule no-secrets was saved')
    const { data } = (await api.ask('GET', '/rules')) as { readonly data: unknown }
    assert.deepEqual(data, [{ ...rule, name: 'no-secrets', source: 'cluster', topics: ['a/#', 'secret/#'] }])
    await checkLayout(page, 'rules')
    await visit(page, 'audit?by=summary&text=acl+rule')
    const twice = new Array(2).fill('Create or replace an ACL rule')
    await eventually(async () => assert.deepEqual(await page.locator('main summary').allTextContents(), twice))
    await visit(page, 'audit')
    await page.locator('tr', { hasText: 'Create a topic' }).getByRole('cell', { name: 'orders', exact: true }).waitFor()
    await checkLayout(page, 'audit')
  },
  'a list in the configuration is edited whole, and a key says that it needs a restart': async (page, api) => {
    await api.ask('PATCH', '/config', {
      values: {
        topic: [
          { filter: 'a/#', max_age: '30d' },
          { filter: 'b/#', max_qos: 1 },
        ],
      },
    })
    await visit(page, 'configuration?text=topic[')
    await page.getByRole('row', { name: 'topic[0].max_age' }).getByRole('button', { name: 'Change' }).click()
    const value = page.getByRole('dialog').getByRole('textbox')
    await value.fill((await value.inputValue()).replace('30d', '40d'))
    await checkLayout(page, 'configuration')
    await submit(page, 'Change', 'topic was changed on all nodes')
    for (const name of ['topic[0].max_age "40d"', 'topic[1].max_qos 1']) await page.getByRole('row', { name }).waitFor()
    await visit(page, 'configuration?text=mqtt.max_packet_size')
    await page
      .getByRole('row', { name: /^mqtt.max_packet_size/ })
      .getByRole('button', { name: 'Change' })
      .click()
    await value.fill('2MiB')
    await submit(page, 'Change', 'Restart each node')
  },
  'an alarm links to the failing connector, whose type is not broken across lines': async (page) => {
    await visit(page, '')
    await page.getByText("connector 'warehouse' keeps failing · Show connectors").waitFor()
    await checkLayout(page, 'alarm')
    await page.getByRole('link', { name: 'Show connectors' }).click()
    await page.getByText('ECONNREFUSED').waitFor()
    assert.equal(await page.evaluate("document.querySelector('tbody th .muted').getClientRects().length"), 1)
    await checkLayout(page, 'connectors')
  },
}

test('the console of a node with backlogs', async (context) => {
  const ports = await protocolPorts()
  const settings = [`admin.password=${PASSWORD}`, 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`, ...portSettings(ports)]
  const node = await ServerProcess.start({ context, directory: temporaryDirectory(context), settings })
  const api = await ConnectorApi.login(node.httpPort)
  await api.set('warehouse', { type: 'http', filter: 'plant/#', url: `http://127.0.0.1:${await freePort()}/` })
  const browser = await launchChromium()
  context.after(() => browser.close())
  await context.test('of all protocols', async (running) => {
    await createBacklogs(running, api, node.port, ports)
    const page = await openPage(running, browser, `http://127.0.0.1:${node.httpPort}/`, { viewport: LAPTOP })
    await logIn(page, PASSWORD)
    for (const [name, step] of Object.entries(STEPS)) await running.test(name, () => step(page, api))
  })
})
