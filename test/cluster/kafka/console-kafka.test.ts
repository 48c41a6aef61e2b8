// SPDX-License-Identifier: Apache-2.0
// The console's Kafka pages, from an empty node to an offset reset.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage, openSection } from '../console-browser.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'
import { WireProducer } from './wire-producer.ts'

const { Kafka, logLevel, Partitioners } = kafkajs

test('a topic is created and browsed, and the offsets of its group are reset, in the browser', async (context) => {
  const node = await startKafkaNode(context, { settings: [`admin.password=${PASSWORD}`] })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${node.process.httpPort}/#/kafka-topics`)
  await logIn(page, PASSWORD)
  const dialog = page.getByRole('dialog')

  await page.getByRole('button', { name: 'Create a topic' }).click()
  await dialog.getByLabel('Name').fill('orders')
  await dialog.getByLabel('Partitions').fill('2')
  await dialog.getByLabel('Settings').fill('retention.ms=1d')
  await dialog.getByRole('button', { name: 'Create' }).click()
  await dialog.getByRole('alert').getByText('Invalid value 1d').waitFor()
  await dialog.getByLabel('Settings').fill('retention.ms=7200000')
  await dialog.getByRole('button', { name: 'Create' }).click()
  await page.getByRole('link', { name: 'Settings', exact: true }).click()
  await page.getByRole('cell', { name: '7200000' }).waitFor()

  const kafka = new Kafka({ brokers: [node.bootstrap], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  await producer.send({ topic: 'orders', messages: [0, 1].map((partition) => ({ partition, value: `order ${partition}` })) })
  await producer.disconnect()
  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('POST', '/kafka/groups/billing/reset', { topic: 'orders', to: 'latest' })
  const tabs = page.getByRole('navigation', { name: 'Tabs' })
  await tabs.getByRole('link', { name: 'Messages' }).click()
  for (const partition of [0, 1]) await page.getByRole('button', { name: `partition ${partition} order ${partition}` }).waitFor()

  await tabs.getByRole('link', { name: 'Groups' }).click()
  await page.getByRole('link', { name: 'billing' }).click()
  await page.getByText('no members, lag 0').waitFor()
  await page.getByRole('button', { name: 'Reset offsets' }).click()
  await dialog.getByRole('button', { name: 'Reset' }).click()
  await page.getByText('no members, lag 2').waitFor()
  await page.getByRole('button', { name: 'Delete' }).click()
  await dialog.getByRole('button', { name: 'Delete' }).click()
  await page.getByText('There is no consumer group with this name.').waitFor()

  const transactional = new WireProducer(await WireClient.connect(context, node.kafkaPort), 'orders')
  assert.deepEqual([await transactional.init(), await transactional.send('open')], [0, 0])
  await openSection(page, 'Transactions')
  await page.getByRole('row', { name: 'orders Ongoing' }).getByRole('button', { name: 'Abort' }).click()
  await dialog.getByRole('button', { name: 'Abort' }).click()
  await page.getByText('There are no open transactions.').waitFor()
  transactional.wire.socket.destroy()

  await api.ask('POST', '/kafka/topics', { name: 'ticks', settings: { 'robustmq.storage': 'memory' } })
  await api.ask('POST', '/kafka/topics/ticks/messages', { payload: 'tick' })
  await page.goto(`http://127.0.0.1:${node.process.httpPort}/#/kafka-topics`)
  await page.getByRole('row', { name: 'ticks in memory' }).getByRole('link').click()
  await page.getByText(/1 messages, .*, in memory/).waitFor()
  await page.getByRole('cell', { name: 'node 1' }).waitFor()
  assert.equal(await tabs.getByRole('link', { name: 'Messages' }).count(), 0)

  const admin = kafka.admin()
  await admin.connect()
  context.after(() => admin.disconnect())
  await page.getByRole('link', { name: 'Clients', exact: true }).click()
  await page.getByRole('rowheader', { name: 'kafkajs' }).waitFor()
  await page.getByText('1 connected').waitFor()
})
