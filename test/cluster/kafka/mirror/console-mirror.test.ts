// SPDX-License-Identifier: Apache-2.0
// A Kafka mirror in the console.
import { test } from 'node:test'
import { PASSWORD } from '../../connector-api.ts'
import { launchChromium, logIn, openPage } from '../../console-browser.ts'
import { ctlOf } from '../../node-ctl.ts'
import { startKafkaNode } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'
import { WireProducer } from '../wire-producer.ts'

test('a mirror is added in the browser, which shows its lag by partition and group', async (context) => {
  const options = { settings: [`admin.password=${PASSWORD}`] }
  const [source, target] = await Promise.all([startKafkaNode(context, options), startKafkaNode(context, options)])
  const ctl = await ctlOf(source.process.httpPort)
  await ctl.done('kafka-topics create orders --partitions 1')
  await ctl.done('kafka-groups reset billing earliest --topic orders')
  // The records of an open transaction are not copied.
  const producer = new WireProducer(await WireClient.connect(context, source.kafkaPort), 'orders')
  await producer.init()
  for (const value of ['a', 'b', 'c']) await producer.send(value)

  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${target.process.httpPort}/#/connectors`)
  await logIn(page, PASSWORD)
  await page.getByRole('button', { name: 'Add a connector' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Type', { exact: true }).selectOption('kafka-mirror')
  await dialog.getByLabel(/^brokers/i).fill(source.bootstrap)
  await dialog.getByLabel(/^filter/i).fill('orders*')
  await dialog.getByRole('button', { name: 'Add', exact: true }).click()
  const confirmation = page.getByRole('dialog', { name: 'Apply this change?' })
  await confirmation.getByRole('button', { name: 'Apply' }).click()

  await page.getByRole('link', { name: '3', exact: true }).click()
  await page.getByRole('row', { name: 'orders 0 copying 0 3 3' }).waitFor()
  await page.getByRole('row', { name: 'billing copying 0 3' }).waitFor()
  await producer.end('commit')
  await page.getByRole('row', { name: 'orders 0 copying 4 4 0' }).waitFor()
})
