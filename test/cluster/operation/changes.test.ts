// SPDX-License-Identifier: Apache-2.0
// Follows docs/operate/changes.md with `robustmq ctl` and with the console.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { finished } from '../../unit/roles/robustmq-process.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { acceptEffects, launchChromium, logIn, openPage, openSection, screenshot } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const MANUAL = readFileSync(new URL('../../../../docs/operate/changes.md', import.meta.url), 'utf8')
const [CREATE, NARROW, EXPLAIN, PREVIEW, DELETE, LIST, UNDO, CONFIRM] = MANUAL.match(/(?<=^robustmq ctl ).*/gm) ?? []
const FILE_TABLE = '[[topic]]\nfilter = "file/#"\nmodel = "independent"\nmax_age = "90d"\n'

async function setUp(context: TestContext) {
  const settings = [`admin.password=${PASSWORD}`, `kafka.port=${await freePort()}`]
  const options = { directory: temporaryDirectory(context), settings, config: FILE_TABLE, context }
  const node = await ServerProcess.start(options)
  const api = await ConnectorApi.login(node.httpPort)
  const url = `http://127.0.0.1:${node.httpPort}`
  const environment = { ROBUSTMQ_URL: url, ROBUSTMQ_TOKEN: `tests:${await api.createKey('tests', 'operator')}` }
  const ctl = async (line: string, exitCode = 0) => {
    const run = await finished(['ctl', ...line.replaceAll("'", '').split(' ')], environment)
    assert.equal(run.code, exitCode, `${line}: ${run.stderr}`)
    return run
  }
  return { node, api, url, ctl, restart: () => ServerProcess.start({ ...options, ports: node }) }
}

test("a tenant's change is previewed, held across a kill, undone, repeated and confirmed", async (context) => {
  const { node, api, ctl, restart } = await setUp(context)
  await api.ask('PUT', '/tenants/acme', {})
  const run = (line = '', id = '') => ctl(`${line.replace('ID', id)} --tenant acme`)
  const heldId = async () => (await run(LIST)).stdout.split(' ')[0]
  const age = async () => /^age {2}.*/m.exec((await run(EXPLAIN)).stdout)?.[0] ?? ''
  await run(CREATE)
  assert.equal((await run(NARROW)).stderr, '')
  await api.ask('POST', '/publish?tenant=acme', { topic: 'plant/line1/temp', payload: '21', qos: 1 })
  assert.match((await run(PREVIEW)).stdout, /^warning: .*1d.*dry run: nothing was changed\n$/s)
  assert.match(await age(), /30d .*'plant'/)

  assert.match((await run(DELETE)).stderr, /^warning: .*held until/)
  const listed = (await run(LIST)).stdout
  assert.match((await ctl('changes')).stdout, /^acme\+/)
  await node.kill()
  await restart()
  assert.equal((await run(LIST)).stdout, listed)
  assert.match((await run(EXPLAIN)).stdout, /30d .*is held/)
  await run(UNDO, await heldId())
  assert.match(await age(), /30d .*'plant'/)
  assert.equal(await heldId(), '')

  await run(DELETE)
  assert.match((await run(CONFIRM, await heldId())).stderr, /^warning: /)
  assert.doesNotMatch((await run(EXPLAIN)).stdout, /30d/)
})

test('undoing an edit of the file prints the lines that end its hold', async (context) => {
  const { node, ctl } = await setUp(context)
  await node.reload('')
  const id = await eventually(async () => (await ctl('changes')).stdout.split(' ')[0] || assert.fail('nothing is held'))
  await node.reload((await ctl(`changes undo ${id}`, 1)).stdout)
  await eventually(async () => assert.equal((await ctl('changes -o json')).stdout, '[]\n'))
})

test('the console shows effects before it saves, explains topics, and undoes and confirms changes', async (context) => {
  const { node, api, url } = await setUp(context)
  await api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 1, settings: { 'retention.ms': '3600000' } })
  const browser = await launchChromium()
  const page = await openPage(context, browser, `${url}/#/topics?show=settings`)
  context.after(() => browser.close())
  const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click()
  const open = (path: string) => page.goto(`${url}/#/${path}`)
  const stored = async () => ((await api.ask('GET', '/topic-settings')) as { data: { settings: object }[] }).data[0]?.settings
  await logIn(page, PASSWORD)
  await press('Add settings')
  await page.getByLabel('Name', { exact: true }).fill('plant')
  await page.getByLabel('filter', { exact: true }).fill('plant/#')
  await page.getByText('More settings').click()
  await page.getByLabel('max_qos').fill('1')
  await page.getByLabel('unread').selectOption('keep')
  await press('Save')
  await page.getByText('inherit=true').waitFor()
  await api.ask('PATCH', '/topic-settings/plant', { settings: { model: 'independent', max_age: '60d' } })
  await api.ask('POST', '/publish', { topic: 'plant/1', payload: '21', qos: 1 })
  const kept = { filter: 'plant/#', inherit: true, model: 'independent', unread: 'keep' }

  await page.reload()
  await press('Edit')
  await page.getByLabel('max_age').fill('30d')
  await page.getByLabel('max_qos').fill('')
  await press('Save')
  await page.getByRole('list', { name: 'Effects' }).waitFor()
  await screenshot(page, 'changes-effects')
  await page.keyboard.press('Escape')
  await page.getByText('Nothing was changed.').waitFor()
  assert.deepEqual(await stored(), { ...kept, max_age: '60d', max_qos: 1 })
  await press('Save')
  await acceptEffects(page, '30d')
  await page.getByText('plant was saved.').waitFor()

  await press('Delete')
  await page.getByText('can be undone under Held changes').first().waitFor()
  await screenshot(page, 'changes-remove')
  await press('Delete')
  await page.getByText('plant was deleted.').waitFor()
  await open('topics/plant%2Funused')
  await page.getByRole('link', { name: 'Retention and storage' }).click()
  await page
    .getByRole('row', { name: /30d .*held until/ })
    .first()
    .waitFor()
  await screenshot(page, 'changes-explanation')
  await openSection(page, 'Held changes')
  // An undo has effects of its own if the restored settings have a lower limit.
  await page.addLocatorHandler(page.getByRole('button', { name: 'Apply' }), (apply) => apply.click())
  await press('Undo')
  await page.getByText('No change is held.').waitFor()
  assert.deepEqual(await stored(), { ...kept, max_age: '30d' })

  await node.reload('')
  await press('Undo')
  await page.getByText('filter = "file/#"').waitFor()
  await screenshot(page, 'changes-held')
  await press('Confirm')
  await press('Confirm')
  await page.getByText('No change is held.').waitFor()

  await page.setViewportSize({ width: 380, height: 700 })
  await open('kafka-topics/orders?show=retention')
  await page.getByRole('row', { name: /^age Value ?1h .*retention\.ms/ }).waitFor()
  await screenshot(page, 'changes-kafka-narrow')
})
