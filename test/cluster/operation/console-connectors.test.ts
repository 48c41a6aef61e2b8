// SPDX-License-Identifier: Apache-2.0
// A first-time user sets up a PostgreSQL sink in the console, including typical mistakes.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import pg from 'pg'
import { launchChromium, logIn, openPage, openSection, untilCarried } from '../console-browser.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { PASSWORD, startPostgresql } from '../sources/user-servers.ts'

test('an address is enough to get rows into PostgreSQL, and a wrong one is reported before any message is sent', async (context) => {
  const database = await startPostgresql(context)
  if (database === undefined) return
  const urlWith = (password: string): string => `postgresql://robustmq:${encodeURIComponent(password)}@localhost:${database.port}/postgres`
  const directory = temporaryDirectory(context)
  const server = await ServerProcess.start({ directory, context })
  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${server.httpPort}/`)
  await logIn(page, readFileSync(join(directory, 'admin-password'), 'utf8').trim())
  await openSection(page, 'Connectors')
  await page.getByRole('button', { name: 'Add a connector' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Type', { exact: true }).selectOption('postgresql')
  await dialog.getByLabel('Topics').fill('plant/#')
  await dialog.getByLabel('url').fill(urlWith('wrong'))
  await dialog.getByRole('button', { name: 'Add', exact: true }).click()

  const row = page.getByRole('row', { name: 'postgresql' })
  await row.getByText('blocked').waitFor()
  await row.getByText('password authentication failed for user "robustmq"').waitFor()
  await row.getByRole('button', { name: 'Edit' }).click()
  await dialog.getByLabel('url').fill(urlWith(PASSWORD))
  await dialog.getByRole('button', { name: 'Save', exact: true }).click()
  await row.getByText('running').waitFor()

  const publisher = await connectAsync(`mqtt://127.0.0.1:${server.port}`)
  context.after(() => publisher.endAsync(true))
  await publisher.publishAsync('plant/7', '{"temp": 21.5}')
  await untilCarried(row, 1)
  const client = new pg.Client(urlWith(PASSWORD))
  await client.connect()
  const { rows } = await client.query("select topic, payload::json->>'temp' as temp from mqtt_messages")
  await client.end()
  assert.deepEqual(rows, [{ topic: 'plant/7', temp: '21.5' }])
})
