// SPDX-License-Identifier: Apache-2.0
// The console's pages for transforms, delivery status and sites.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { checkLayout, launchChromium, logIn, openPage, openSection, screenshot } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { edgeConfig, hubConfig, Installation } from '../link/link-fixture.ts'
import { addSchema } from './transform-fixture.ts'

const READING = { type: 'record', name: 'Reading', fields: [{ name: 'temp', type: 'int' }] }

test('a transform is written against stored messages, and a message is followed to an offline site', async (context) => {
  const hub = await Installation.start(context, hubConfig())
  const edge = await Installation.start(context, edgeConfig(hub.wsPort))
  await hub.connected()
  await edge.process.stop()
  await addSchema(hub.api, 'reading', 'avro', READING)
  // Avro doubles a positive number.
  await hub.publish(['raw/a', Buffer.of(2 * 20)], ['raw/b', Buffer.of(2 * 35)], ['raw/c', Buffer.of(0x80)])
  const browser = await launchChromium()
  context.after(() => browser.close())
  const origin = `http://127.0.0.1:${hub.process.httpPort}`
  const page = await openPage(context, browser, `${origin}/#/transforms`)
  await logIn(page, PASSWORD)

  const preview = page.getByRole('region', { name: 'Preview' })
  await page.getByLabel('Topics', { exact: true }).fill('raw/+')
  await preview.getByText('3 matched, 0 filtered, 0 failed').waitFor()
  await page.getByLabel('Decode with schema').fill('reading')
  await page.getByLabel('Condition').fill('payload.temp >')
  await preview.getByText(/where: /i).waitFor()
  await page.getByLabel('Condition').fill('payload.temp > 30')
  await page.getByLabel('Fields', { exact: true }).fill('twice = payload.temp * 2\nnote = "<b>hot</b>"')
  await page.getByLabel('Output topic').fill('site7/cmd/${topic.1}')
  await page.getByLabel('Output payload').fill('${fields}')
  const output = '{"twice":70,"note":"<b>hot</b>"}'
  await preview.getByRole('row').filter({ hasText: '{"temp":35}' }).getByText(output).waitFor()
  await preview.getByText('1 matched, 1 filtered, 1 failed').waitFor()
  await screenshot(page, 'transforms')
  assert.deepEqual(await hub.stored('site7/#'), {})
  await page.getByLabel('Name', { exact: true }).fill('hot')
  await page.getByLabel('Start from').selectOption('earliest')
  await page.getByRole('button', { name: 'Save' }).click()
  await page.getByRole('heading', { name: 'hot' }).waitFor()
  await eventually(async () => assert.deepEqual(await hub.stored('site7/#'), { 'site7/cmd/b': [output] }))

  await page.goto(`${origin}/#/topics/raw%2Fb?decode=reading`)
  await page.getByRole('button', { name: /"temp":35/ }).waitFor()
  await page.goto(`${origin}/#/search?topic=site7%2F%23`)
  await page.getByRole('button', { name: /twice/ }).click()
  await page.getByRole('link', { name: 'Who got it?' }).click()
  await page.getByRole('row', { name: /site7 Site site7\/cmd\/# waiting/ }).waitFor()
  await screenshot(page, 'message-status')

  await openSection(page, 'Overview')
  const backlog = page.getByRole('row', { name: 'site7 Site up to 1' })
  await backlog.waitFor()
  await checkLayout(page, 'site-backlog')
  await backlog.getByRole('link').click()
  await page.getByRole('heading', { name: 'Sites' }).waitFor()
  const site = page.getByRole('row', { name: /site7/ })
  await site.getByText('1 waiting for up to').waitFor()
  await screenshot(page, 'sites')
  await edge.start()
  await site.getByText('connected').waitFor()
  await site.getByText('1 sent').waitFor()
  await edge.process.stop()
  await site.getByRole('button', { name: 'Forget' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Forget' }).click()
  await page.getByText('There are no sites.').waitFor()
})
