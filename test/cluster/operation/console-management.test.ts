// SPDX-License-Identifier: Apache-2.0
// Connectors, Kafka topics and ACLs, the configuration and message downloads in the console of one node.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import type { Locator, Page } from 'playwright-core'
import { finished } from '../../unit/roles/robustmq-process.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { checkLayout, LAPTOP, launchChromium, logIn, openPage, openSection, PHONE, visit } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { amqpChannel, kafkaConsumer, kafkaProducer, type ProtocolPorts, portSettings, protocolPorts } from './protocol-clients.ts'

const MARKUP = '<img src=x onerror=alert(1)>'

interface Fixture {
  readonly scope: TestContext
  readonly page: Page
  readonly api: ConnectorApi
  readonly ports: ProtocolPorts
  /** Runs `ctl`, which must succeed, and resolves with its output. */
  readonly ctl: (...words: string[]) => Promise<string>
}

const noise = (seed: string, bytes: number): Buffer => createHash('shake256', { outputLength: bytes }).update(seed).digest()
const button = (within: Page | Locator, name: string): Locator => within.getByRole('button', { name, exact: true })
const messageRows = (page: Page): Locator => page.getByRole('list', { name: 'Messages' }).locator('.row')
const rowsOf = async (api: ConnectorApi, path: string) => ((await api.ask('GET', path)) as { data: Record<string, unknown>[] }).data

const publish = (api: ConnectorApi, topic: string, payloads: readonly Buffer[]) =>
  api.ask(
    'POST',
    '/publish/bulk',
    payloads.map((payload) => ({ topic, qos: 1, payload: payload.toString('base64'), payloadEncoding: 'base64' })),
  )

async function saved(page: Page, trigger: Locator) {
  const [download] = await Promise.all([page.waitForEvent('download'), trigger.click()])
  const path = await download.path()
  return { name: download.suggestedFilename(), path, bytes: readFileSync(path) }
}

/** Downloads the payload of each listed message. */
async function checkPayloads(page: Page, expected: readonly Buffer[]): Promise<void> {
  await messageRows(page)
    .nth(expected.length - 1)
    .waitFor()
  for (const [at, payload] of expected.entries()) {
    await messageRows(page).nth(at).click()
    assert.ok((await saved(page, button(page, 'Download payload'))).bytes.equals(payload), `message ${at}`)
  }
}

async function downloadMessages(page: Page) {
  await button(page, 'Download messages').click()
  return await saved(page, button(page, 'Download'))
}

interface Addition {
  readonly at: string
  readonly opener: string
  /** The required fields besides the name. */
  readonly fields?: Readonly<Record<string, string>>
  readonly creation: readonly [method: string, path: string, body: object]
  readonly stored: string
}

const BAN_END = '2099-07-01T12:30:00Z'
const posted = (path: string, body: object, stored = `${path}/taken`) => ({ creation: ['POST', path, body] as const, stored })
const put = (path: string, body: object, stored = path) => ({ creation: ['PUT', `${path}/taken`, body] as const, stored })

const ADDITIONS: readonly Addition[] = [
  { at: 'access?show=rules', opener: 'Add rule', ...put('/rules', { permission: 'deny', action: 'all', topics: ['taken/#'] }) },
  { at: 'access?show=bans', opener: 'Add ban', ...posted('/bans', { kind: 'client-id', value: 'taken', until: BAN_END }, '/bans') },
  {
    at: 'policies',
    opener: 'Add a policy',
    fields: { Definition: 'max-length=1' },
    ...put('/amqp/policies', { pattern: '^none$', definition: { 'max-length': 9 } }),
  },
  { at: 'queues', opener: 'Create a queue', ...posted('/amqp/queues', { name: 'taken' }) },
  { at: 'exchanges', opener: 'Create an exchange', ...posted('/amqp/exchanges', { name: 'taken', type: 'direct' }) },
  {
    at: 'topics?show=settings',
    opener: 'Add settings',
    fields: { filter: 'other/#' },
    ...put('/topic-settings', { settings: { filter: 'taken/#', max_qos: 1 } }),
  },
  {
    at: 'schemas',
    opener: 'Add a schema',
    fields: { Schema: '{}' },
    ...posted('/schemas/taken', { type: 'json', schema: '{"type":"object"}' }, '/schemas/taken'),
  },
  { at: 'vhosts', opener: 'Create a virtual host', ...posted('/amqp/vhosts', { name: 'taken', description: 'the first' }) },
  { at: 'tenants', opener: 'Create tenant', ...posted('/tenants', { name: 'taken', settings: { connections: 5 } }) },
  {
    at: 'access',
    opener: 'Create user',
    fields: { Password: PASSWORD },
    ...posted('/users', { username: 'taken', password: PASSWORD, allowAnonymous: true }, '/users'),
  },
]

const STEPS: Readonly<Record<string, (fixture: Fixture) => Promise<void>>> = {
  'a connector shows its filter, destination and lag, and adding its name again leaves it alone': async ({ page, api }) => {
    const settings = { type: 'http', filter: 'plant/#', where: `topic != "${MARKUP}"`, url: `http://127.0.0.1:${await freePort()}/in` }
    await api.set('warehouse', settings)
    await api.set('copy', { type: 'republish', filter: ['raw/a', 'raw/b'], topic: 'clean/${topic}' })
    await api.set('hooks', { type: 'http-source', topic: 'hooks/in' })
    await publish(api, 'plant/line1', new Array(7).fill(Buffer.from('{}')))
    await page.getByRole('table', { name: 'Largest backlogs' }).getByRole('row', { name: 'warehouse Connector up to 7' }).waitFor()
    await checkLayout(page, 'overview')
    await openSection(page, 'Connectors')
    const row = page.getByRole('row', { name: /^warehouse/ })
    await page.setViewportSize(PHONE)
    for (const text of ['From plant/#', `Where ${settings.where}`, `To ${settings.url}`]) await row.getByText(text).waitFor()
    await row.locator('[data-label=Lag]', { hasText: '7' }).waitFor()
    await checkLayout(page, 'connectors')

    await button(page, 'Add a connector').click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Type', { exact: true }).selectOption('file')
    for (const [label, value] of Object.entries({ Name: 'warehouse', Topics: 'other/#', file: 'other.jsonl' }))
      await dialog.getByLabel(label, { exact: true }).fill(value)
    await button(dialog, 'Add').click()
    await dialog.getByText("The connector 'warehouse' exists already").waitFor()
    await button(dialog, 'Cancel').click()
    assert.deepEqual((await rowsOf(api, '/connectors')).find(({ name }) => name === 'warehouse')?.['settings'], settings)
  },
  'Publish on a Kafka topic reaches its consumers, and the heading has one total': async ({ scope, page, api, ports }) => {
    await api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 3 })
    for (const partition of [0, 1, 2]) await api.ask('POST', '/kafka/topics/orders/messages', { partition, payload: 'old' })
    const { received, fetched } = await kafkaConsumer(scope, ports, 'reader', 'readers', 'orders')
    await fetched
    await visit(page, 'topics/orders')
    await button(page, 'Publish').click()
    const dialog = page.getByRole('dialog')
    for (const [label, value] of Object.entries({ Partition: '2', Key: 'k', Payload: 'new' })) await dialog.getByLabel(label).fill(value)
    await button(dialog, 'Send').click()
    await eventually(async () => assert.deepEqual(received, ['2 k new']))
    await page.getByText(/^4 messages, \d+ B, in \w+$/).waitFor()
    await checkLayout(page, 'kafka-in-topics')
  },
  'the configuration starts with what is set, and describes each key': async ({ page }) => {
    await openSection(page, 'Configuration')
    await page.getByRole('row', { name: /^http_port .* Port of the admin HTTP server/ }).waitFor()
    assert.equal(await page.getByRole('row', { name: /^log.level/ }).count(), 0)
    await checkLayout(page, 'configuration')
    await page.getByLabel('Section', { exact: true }).selectOption('log')
    await page.getByRole('row', { name: /^log.level "\w+" .*Minimum log level/ }).waitFor()
    await visit(page, 'configuration?section=mqtt')
    await page.getByRole('row', { name: /^mqtt.max_packet_size/ }).waitFor()
    await checkLayout(page, 'configuration-section')
    await visit(page, 'configuration?text=availability+zone')
    await page.getByRole('row', { name: /^zone/ }).waitFor()
  },
  "a topic's payloads and messages are downloaded whole, and ctl imports them": async ({ page, api, ctl }) => {
    const topic = `cam/${MARKUP}`
    const payloads = [Buffer.from(' {"id": 9007199254740993}\n'), ...['a', 'b', 'c'].map((seed) => noise(seed, 900_000))]
    await publish(api, topic, payloads)
    await visit(page, `topics/${encodeURIComponent(topic)}?payload=json`)
    await checkPayloads(page, payloads.toReversed())
    await messageRows(page).first().click()
    await page.getByText('Only the beginning is shown').waitFor()
    await checkLayout(page, 'payload')
    await page.getByLabel('Start').selectOption('earliest')
    await button(page, 'Later').waitFor()
    const { name, path } = await downloadMessages(page)
    assert.equal(name, 'cam-img-src-x-onerror-alert-1.ndjson')
    await page.getByText('4 messages were downloaded').waitFor()
    await api.ask('PUT', '/tenants/acme', {})
    await ctl('messages', 'import', path, '--tenant=acme')
    const lines = (await ctl('messages', 'export', topic, '--tenant=acme')).trim().split('\n')
    const imported = lines
      .map((line) => JSON.parse(line))
      .map(({ payload, payloadEncoding: as }) => Buffer.from(payload, as === 'text' ? 'utf8' : as))
    assert.ok(Buffer.concat(imported).equals(Buffer.concat(payloads)))
  },
  'a decoded message is downloaded as it is stored, and one that cannot be told from another is refused': async ({ page, api }) => {
    const cbor = Buffer.from('a1617401', 'hex')
    await publish(api, 'packed', [cbor])
    await visit(page, 'topics/packed?decode=cbor')
    await page.getByText(/\{"t": ?1\}/).waitFor()
    await checkPayloads(page, [cbor])
    const twins = ['a', 'b'].map((end) => Buffer.from(end.padStart(70_000, '.')))
    // One request nearly always makes one batch, whose messages share their time.
    let topic = ''
    await eventually(async () => {
      topic += 't'
      await publish(api, topic, twins)
      assert.equal(new Set((await rowsOf(api, `/messages?topic=${topic}`)).map(({ storedAt }) => storedAt)).size, 1)
    })
    await visit(page, `topics/${topic}`)
    await messageRows(page).filter({ hasText: '.....' }).first().click()
    await button(page, 'Download payload').click()
    await page.getByText('Several messages have this time, size and beginning. Export them with: robustmq ctl').waitFor()
  },
  'Kafka records and queued messages are downloaded whole': async ({ scope, page, api, ports, ctl }) => {
    const payloads = [noise('d', 200_000), Buffer.from('é'.repeat(50_000)), Buffer.of(0, 255)]
    await api.ask('POST', '/kafka/topics', { name: 'scans', partitions: 2 })
    const producer = await kafkaProducer(scope, ports, 'scanner')
    await producer.send({ topic: 'scans', messages: payloads.map((value) => ({ value, partition: 1, timestamp: '1700000000000' })) })
    await visit(page, 'kafka-topics/scans?show=messages&from=earliest')
    await page.getByRole('heading', { name: 'scans' }).waitFor()
    await checkPayloads(page, payloads)
    await checkLayout(page, 'kafka-topic')
    const records = await downloadMessages(page)
    await ctl('messages', 'import', records.path)
    assert.equal((await rowsOf(api, '/kafka/topics/scans/partitions'))[1]?.['endOffset'], 6)

    const channel = await amqpChannel(scope, ports, 'scanner')
    for (const queue of ['jobs', 'copies']) await channel.assertQueue(queue)
    for (const payload of payloads) channel.sendToQueue('jobs', payload)
    await eventually(async () => assert.equal((await channel.checkQueue('jobs')).messageCount, payloads.length))
    await visit(page, 'queues/jobs?show=messages')
    await page.getByRole('heading', { name: 'jobs' }).waitFor()
    await checkPayloads(page, payloads)
    await checkLayout(page, 'queue')
    await ctl('messages', 'import', (await downloadMessages(page)).path, '--queue=copies')
    for (const queue of ['jobs', 'copies'])
      for (const payload of payloads) assert.ok(((await channel.get(queue)) || undefined)?.content.equals(payload))
  },
  'a download that fails halfway or outgrows the browser saves nothing': async ({ page, api, ctl }) => {
    const names: string[] = []
    page.on('download', (download) => names.push(download.suggestedFilename()))
    await visit(page, `topics/${encodeURIComponent(`cam/${MARKUP}`)}`)
    await page.route('**/kafka/export*', (route) => route.abort(), { times: 1 })
    await button(page, 'Download messages').click()
    await button(page, 'Download').click()
    await page.getByText('Nothing was saved. The node is not responding.').waitFor()
    await button(page, 'Cancel').click()

    // Storing so much would take long, so the page gets an endless export.
    await page.evaluate(`{
      const real = fetch
      const endless = JSON.stringify({ data: [{ payload: 'x'.repeat(2 ** 23) }], meta: { next: 'more' } })
      globalThis.fetch = async (url, init) => (url.includes('/export?') ? new Response(endless) : real(url, init))
    }`)
    const topic = "-it's  $(big)\\n\u200b"
    await publish(api, topic, [Buffer.from('found')])
    await visit(page, `topics/${encodeURIComponent(topic)}`)
    await page.getByRole('heading', { name: 'big' }).waitFor()
    await button(page, 'Download messages').click()
    await page.getByLabel('From (UTC)', { exact: true }).fill('now-1h')
    await button(page, 'Download').click()
    const [, command] = String(await page.getByText('the messages exceed 256 MiB').textContent()).split('\nrobustmq ctl ')
    const words = String(execFileSync('sh', ['-c', `printf '%s\\n' ${command}`]))
      .trim()
      .split('\n')
    assert.match(await ctl(...words.filter((word) => !word.startsWith('--file'))), /"payload":"found"/)
    await checkLayout(page, 'too-large')
    await page.reload()
    assert.deepEqual(names, [])
  },
  'Kafka ACLs are created, found and deleted one by one, each after its preview': async ({ page, api }) => {
    await openSection(page, 'Kafka ACLs')
    await button(page, 'Add ACLs').click()
    const dialog = page.getByRole('dialog', { name: 'Add ACLs' })
    await dialog.getByLabel('Principal').fill(MARKUP)
    await dialog.getByLabel('Name', { exact: true }).fill('ord')
    await dialog.getByLabel('Pattern').selectOption('prefixed')
    await button(dialog, 'Add').click()
    await dialog.getByRole('alert').getByText('Choose at least one').waitFor()
    for (const operation of ['read', 'write']) await dialog.getByLabel(operation, { exact: true }).check()
    await checkLayout(page, 'acl-form')
    await button(dialog, 'Add').click()
    await page.getByRole('list', { name: 'Effects' }).waitFor()
    assert.deepEqual(await rowsOf(api, '/kafka/acls'), [])
    await button(page, 'Apply').click()
    await page.getByText('2 ACLs were saved').waitFor()
    await api.ask('POST', '/kafka/acls', { resourceType: 'group', name: 'a&b=c', principal: 'bob', operation: 'read', permission: 'deny' })
    await page.getByRole('row', { name: 'User:bob deny Read group a&b=c any' }).waitFor()
    await checkLayout(page, 'acls')

    await visit(page, 'kafka-acls?by=name&text=orders')
    await page.getByRole('row', { name: 'User:bob' }).waitFor({ state: 'detached' })
    await button(page.getByRole('row', { name: `User:${MARKUP} allow Write topic prefix ord` }), 'Delete').click()
    await page.getByRole('list', { name: 'Effects' }).waitFor()
    await checkLayout(page, 'acl-deletion')
    await button(page.getByRole('dialog'), 'Delete').click()
    await page.getByText('The ACL was deleted').waitFor()
    const left = (await rowsOf(api, '/kafka/acls')).map(({ name, operation }) => `${operation} ${name}`)
    assert.deepEqual(left, ['read ord', 'read a&b=c'])
  },
  'a form that adds an item refuses a name that exists, and changes nothing': async ({ page, api }) => {
    const name = 'taken'
    // The form of the first user would ask about anonymous clients too.
    await api.ask('POST', '/users', { username: 'first', password: PASSWORD, allowAnonymous: true })
    for (const { at, opener, fields = {}, stored, creation } of ADDITIONS) {
      await visit(page, at)
      await button(page, opener).click()
      // Only now, so that the page's list does not have it.
      await api.ask(...creation)
      const before = await api.ask('GET', stored)
      const dialog = page.getByRole('dialog')
      await dialog.getByLabel(/^(Name|User name|Value)$/).fill(name)
      for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(value)
      await dialog.locator('[type=submit]').click()
      await dialog
        .getByRole('alert')
        .getByText(/'taken'( in vhost '\/')? (exists )?already/)
        .waitFor()
      await button(dialog, 'Cancel').click()
      assert.deepEqual(await api.ask('GET', stored), before, opener)
    }

    await visit(page, 'access?show=bans')
    await button(page.getByRole('row', { name }), 'Edit').click()
    await page.getByRole('dialog').getByLabel('Reason').fill('edited')
    await button(page, 'Save').click()
    await page.getByRole('row', { name: 'edited' }).waitFor()
    assert.equal(Date.parse(String((await rowsOf(api, '/bans'))[0]?.['until'])), Date.parse(BAN_END))
  },
}

test('managing one node in the console', async (context) => {
  const [ports, directory] = [await protocolPorts(), temporaryDirectory(context)]
  const node = await ServerProcess.start({ context, directory, settings: [`admin.password=${PASSWORD}`, ...portSettings(ports)] })
  const api = await ConnectorApi.login(node.httpPort)
  const url = `http://127.0.0.1:${node.httpPort}`
  const environment = { ROBUSTMQ_URL: url, ROBUSTMQ_TOKEN: `tests:${await api.createKey('tests', 'admin')}` }
  const ctl = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await finished(['ctl', ...words], environment, directory)
    assert.equal(code, 0, stderr)
    return stdout
  }
  const browser = await launchChromium()
  context.after(() => browser.close())
  for (const [name, step] of Object.entries(STEPS))
    await context.test(name, async (scope) => {
      const page = await openPage(scope, browser, `${url}/`, { viewport: LAPTOP })
      await logIn(page, PASSWORD)
      await button(page, 'Log out').waitFor()
      await step({ scope, page, api, ports, ctl })
    })
})
