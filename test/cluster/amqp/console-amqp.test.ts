// SPDX-License-Identifier: Apache-2.0
// The console's pages for queues, exchanges, policies and virtual hosts, in Chromium.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { acceptEffects, launchChromium, logIn, openPage, openSection, screenshot } from '../console-browser.ts'
import { connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'

const QUEUE = '<b>orders/#?%</b>'

test('a queue is created, bound, watched, peeked at, purged and deleted in the browser', async (context) => {
  const node = await startAmqpNode(context, { settings: [`admin.password=${PASSWORD}`, 'amqp.virtual_hosts=shop'] })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${node.process.httpPort}/#/exchanges?vhost=shop`)
  await logIn(page, PASSWORD)
  const dialog = page.getByRole('dialog')
  const follow = (name: string) => page.getByRole('link', { name, exact: true }).first().click()
  const submit = async (opener: string, button: string, fields: Readonly<Record<string, string>> = {}): Promise<void> => {
    await page.getByRole('button', { name: opener }).click()
    for (const [label, text] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(text)
    await dialog.getByRole('button', { name: button }).click()
  }
  const figure = (text: RegExp) => page.locator('.figures div', { hasText: text }).waitFor()

  await page.getByLabel('Virtual host').waitFor()
  await submit('Create an exchange', 'Create', { Name: 'events' })
  await page.getByText('direct, durable, virtual host shop').waitFor()
  await openSection(page, 'Queues')
  await page.getByLabel('Virtual host').selectOption('shop')
  await submit('Create a queue', 'Create', { Name: QUEUE, Arguments: 'x-max-length=100000' })
  await follow('Bindings')
  await submit('Add a binding', 'Bind', { Source: 'events', 'Routing key': 'new' })
  await page.getByRole('rowheader', { name: 'events' }).waitFor()

  const channel = await openChannel(await connectAmqp({ url: `${node.url}/shop` }))
  await channel.assertQueue(QUEUE, { maxLength: 100_000 })
  await channel.prefetch(1)
  await channel.consume(QUEUE, () => {}, { consumerTag: 'worker' })
  const publishing = setInterval(
    () => channel.publish('events', 'new', Buffer.from('{"id":9007199254740993}'), { headers: { payload: '<i>' } }),
    200,
  )
  await figure(/^Published[1-9]/).finally(() => clearInterval(publishing))
  await channel.waitForConfirms()
  await figure(new RegExp(`^Ready${(await channel.checkQueue(QUEUE)).messageCount}$`))
  await follow('Consumers')
  await page.getByRole('rowheader', { name: 'worker' }).waitFor()
  await follow('Messages')
  await page.getByLabel('Payload').selectOption('json')
  await page.getByRole('button', { name: '9007199254740993' }).first().click()
  for (const text of ['"id": 9007199254740993', '"payload": "<i>"']) await page.getByText(text).waitFor()

  await (await ConnectorApi.login(node.process.httpPort)).ask('POST', '/operators', {
    username: 'vera',
    password: PASSWORD,
    role: 'viewer',
  })
  const viewer = await openPage(context, browser, page.url(), { viewport: { width: 380, height: 700 } })
  await logIn(viewer, PASSWORD, 'vera')
  await viewer.getByRole('list', { name: 'Messages' }).waitFor()
  assert.equal(await viewer.getByRole('button', { name: /Purge|Delete/ }).count(), 0)
  assert.equal(await viewer.evaluate('document.documentElement.scrollWidth'), 380)

  await submit('Purge', 'Purge')
  await page.getByText('No messages are ready.').waitFor()
  await figure(/^Unacked1$/)
  await follow('Bindings')
  await submit('Unbind', 'Unbind')
  await page.getByText('Only the default exchange').waitFor()
  await openSection(page, 'Queues')
  await page.getByRole('row', { name: `${QUEUE} shop classic 0 1 1 0/s 0/s` }).waitFor()
  await follow(QUEUE)
  await submit('Delete', 'Delete')
  await page.getByText('There is no queue with this name.').waitFor()

  await channel.assertQueue('replies', { exclusive: true })
  await openSection(page, 'Queues')
  await page.getByRole('row', { name: 'replies shop classic, in memory' }).waitFor()
  await follow('replies')
  await page.getByText('classic, exclusive, in the memory of node 1').waitFor()
})

test('a virtual host and a policy are created, edited and deleted in the browser', async (context) => {
  const node = await startAmqpNode(context, { settings: [`admin.password=${PASSWORD}`] })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${node.process.httpPort}/#/vhosts`)
  await logIn(page, PASSWORD)
  const dialog = page.getByRole('dialog')
  const follow = (name: string) => page.getByRole('link', { name, exact: true }).first().click()
  const submit = async (opener: string, button: string, fields: Readonly<Record<string, string>> = {}): Promise<void> => {
    await page.getByRole('button', { name: opener }).last().click()
    for (const [label, text] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(text)
    await screenshot(page, `amqp-${opener}`)
    await dialog.getByRole('button', { name: button }).click()
  }

  await submit('Create a virtual host', 'Create', { Name: QUEUE, Description: 'The <i>shop</i>', Tags: 'eu\ntest' })
  await page.getByRole('row', { name: `${QUEUE} 0 classic eu, test The <i>shop</i>` }).waitFor()
  await screenshot(page, 'amqp-vhosts')
  const channel = await openChannel(await connectAmqp({ url: `${node.url}/${encodeURIComponent(QUEUE)}` }))
  await channel.assertQueue('orders.new')
  await channel.assertExchange('dead', 'fanout')
  await channel.assertQueue('letters')
  await channel.bindQueue('letters', 'dead', '')
  for (const text of 'abc') channel.sendToQueue('orders.new', Buffer.from(text))
  await channel.waitForConfirms()

  await openSection(page, 'Policies')
  await page.getByLabel('Virtual host').selectOption(QUEUE)
  await submit('Add a policy', 'Save', { Name: 'cap/1', Pattern: '^orders\\.', Definition: 'x-max-length=2' })
  await dialog.getByText("use 'max-length'").waitFor()
  await dialog.getByLabel('Definition').fill('max-length=2\ndead-letter-exchange=dead')
  await dialog.getByRole('button', { name: 'Save' }).click()
  await acceptEffects(page, 'max-length of 2 are dead-lettered')
  await page.getByText('dead-letter-exchange="dead", max-length=2').waitFor()
  assert.equal((await channel.checkQueue('orders.new')).messageCount, 2)
  await submit('Edit', 'Save', { Priority: '-7' })
  await page.getByRole('row', { name: /-7 dead-letter-exchange="dead", max-length=2/ }).waitFor()
  await screenshot(page, 'amqp-policies')
  await openSection(page, 'Queues')
  await follow('orders.new')
  await page.getByRole('link', { name: 'cap/1' }).waitFor()
  await screenshot(page, 'amqp-queue-policy')
  await follow('cap/1')
  await page.getByRole('heading', { name: 'Policies' }).waitFor()
  await page.setViewportSize({ width: 380, height: 700 })
  await page.getByRole('button', { name: 'Edit' }).waitFor()
  await screenshot(page, 'amqp-policies-phone')
  assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 380)
  await page.setViewportSize({ width: 1280, height: 720 })
  await submit('Delete', 'Delete')
  await page.getByText('There are no policies.').waitFor()

  await openSection(page, 'Virtual hosts')
  await page.getByRole('link', { name: QUEUE }).waitFor()
  await submit('Delete', 'Delete')
  await page.getByText(`Virtual host ${QUEUE} was deleted.`).waitFor()
  await assert.rejects(channel.checkQueue('orders.new'))
})
