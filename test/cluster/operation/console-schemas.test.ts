// SPDX-License-Identifier: Apache-2.0
// The console's schema pages, from an empty node to a rejected message.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ConnectorApi } from '../connector-api.ts'
import { launchChromium, logIn, openPage } from '../console-browser.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const PASSWORD = 'correct horse'
const schemaWith = (type: string): string => `{"type": "object", "required": ["temp"], "properties": {"temp": {"type": "${type}"}}}`

test('a schema is created, tested, bound to topics, evolved and deleted in the browser', async (context) => {
  const server = await ServerProcess.start({
    directory: temporaryDirectory(context),
    settings: [`admin.password=${PASSWORD}`],
    config: '[[topic]]\nfilter = "old/#"\nschema = "reading"\non_invalid = "count"\n',
    context,
  })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const origin = `http://127.0.0.1:${server.httpPort}`
  const page = await openPage(context, browser, `${origin}/#/schemas`)
  await logIn(page, PASSWORD)
  const dialog = page.getByRole('dialog')
  const publisher = await connectAsync(`mqtt://127.0.0.1:${server.port}`, { protocolVersion: 5 })
  context.after(() => publisher.endAsync(true))
  const publish = (topic: string, payload: string) => publisher.publishAsync(topic, payload, { qos: 1 })

  await page.getByText('There are no schemas').waitFor()
  await page.getByRole('button', { name: 'Add a schema' }).click()
  await dialog.getByLabel('Name').fill('reading')
  await dialog.getByLabel('Schema').fill('{"type": "objekt"}')
  await dialog.getByRole('button', { name: 'Add', exact: true }).click()
  await dialog.getByLabel('Schema').and(page.locator('[aria-invalid=true]')).waitFor()
  await dialog.getByLabel('Schema').fill(schemaWith('integer'))
  await dialog.getByRole('button', { name: 'Add', exact: true }).click()

  await page.getByRole('heading', { name: 'reading' }).waitFor()
  await page.getByText('in the configuration file').waitFor()
  await page.getByLabel('Payload').fill('{"temp": "warm"}')
  await page.getByRole('button', { name: 'Check', exact: true }).click()
  await page.getByText('Invalid payload: temp: must be integer').waitFor()
  await page.getByLabel('Payload').fill('{"temp": 21}')
  await page.getByRole('button', { name: 'Check', exact: true }).click()
  await page.getByText('The payload is valid').waitFor()

  // Existing topic settings are preserved.
  const api = await ConnectorApi.login(server.httpPort, PASSWORD)
  await api.ask('PUT', '/topic-settings/plant', { settings: { filter: 'plant/#', max_age: '1h' } })
  await page.reload()
  await page.getByRole('button', { name: 'Use for topics' }).click()
  await dialog.getByLabel('Topics').fill('plant/#')
  await dialog.getByRole('button', { name: 'Use', exact: true }).click()
  const topics = page.getByRole('list', { name: 'Topics' })
  await topics.getByText('is rejected').waitFor()
  await assert.rejects(publish('plant/7', '{"temp": "warm"}'))
  await publish('plant/7', '{"temp": 21}')
  assert.deepEqual(await api.ask('GET', '/topic-settings'), {
    data: [{ name: 'plant', order: 0, settings: { filter: 'plant/#', max_age: '1h', schema: 'reading', on_invalid: 'reject' } }],
    meta: { total: 1 },
  })

  await page.getByRole('button', { name: 'Add a version' }).click()
  await dialog.getByLabel('Schema').fill(schemaWith('string'))
  await dialog.getByRole('button', { name: 'Add', exact: true }).click()
  await dialog.getByRole('alert').getByText('backward').waitFor()
  await dialog.getByLabel('Schema').fill(schemaWith('number'))
  await dialog.getByRole('button', { name: 'Add', exact: true }).click()
  await page.getByText('Version 2 of reading is active').waitFor()
  await publish('plant/7', '{"temp": 21.5}')
  await page.getByRole('button', { name: /^1 / }).click()
  await page.getByText('"type": "integer"').waitFor()
  await page.getByRole('list', { name: 'Versions' }).getByRole('button', { name: 'Delete' }).click()
  await dialog.getByRole('button', { name: 'Delete' }).click()
  await page.getByText('Version 1 was deleted').waitFor()

  await topics.getByRole('button', { name: 'Remove' }).click()
  await dialog.getByRole('button', { name: 'Remove' }).click()
  await topics.getByText('plant/#', { exact: true }).waitFor({ state: 'detached' })
  await publish('plant/7', 'anything')
  assert.deepEqual(await api.ask('GET', '/topic-settings'), {
    data: [{ name: 'plant', order: 0, settings: { filter: 'plant/#', max_age: '1h' } }],
    meta: { total: 1 },
  })
})

test('a viewer can see schemas and test payloads, but change nothing', async (context) => {
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings: [`admin.password=${PASSWORD}`], context })
  const api = await ConnectorApi.login(server.httpPort, PASSWORD)
  await api.ask('POST', '/schemas/reading', { type: 'protobuf', schema: 'syntax = "proto3"; message Reading { double temp = 1; }' })
  await api.ask('PUT', '/topic-settings/plant', { settings: { filter: 'plant/#', schema: 'reading', on_invalid: 'dead-letter' } })
  for (const role of ['viewer', 'operator']) await api.ask('POST', '/operators', { username: role, password: PASSWORD, role })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const buttonsOf = async (role: string): Promise<readonly string[]> => {
    const page = await openPage(context, browser, `http://127.0.0.1:${server.httpPort}/#/schemas`, {
      viewport: { width: 380, height: 800 },
    })
    await logIn(page, PASSWORD, role)
    await page.getByRole('link', { name: 'reading' }).click()
    await page.getByText('goes to the dead-letter topic').waitFor()
    await page.getByLabel('Payload in base64').fill('CQAAAAAAgDVA')
    await page.getByRole('button', { name: 'Check', exact: true }).click()
    await page.getByText('The payload is valid').waitFor()
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 380)
    return await page.getByRole('main').getByRole('button').allTextContents()
  }
  assert.deepEqual((await buttonsOf('viewer')).slice(0, 1), ['Check'])
  assert.deepEqual((await buttonsOf('operator')).slice(0, 3), ['Remove', 'Use for topics', 'Check'])
})
