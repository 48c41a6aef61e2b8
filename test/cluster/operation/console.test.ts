// SPDX-License-Identifier: Apache-2.0
// The console in a real browser against three nodes: every page with real data, operator actions and the API reference.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, it, type TestContext } from 'node:test'
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt'
import type { Browser, Page } from 'playwright-core'
import { ConnectorApi } from '../connector-api.ts'
import { logIn as fillLogin, launchChromium, openPage, openSection, untilCarried } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { EXECUTABLE, freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const PASSWORD = 'correct horse'
const MARKUP = '<img src=x onerror=alert(1)>'

describe('the console', () => {
  const ends: (() => Promise<void> | void)[] = []
  let browser: Browser
  let cluster: MetaCluster
  /** The HTTP address of the first node, whose console is tested. */
  let http: string

  before(async () => {
    const settings = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`]
    cluster = await MetaCluster.start({ after: (end) => void ends.push(end) }, { settings })
    http = `http://127.0.0.1:${cluster.process(1).httpPort}`
    browser = await launchChromium()
  })
  after(async () => {
    await browser?.close()
    for (const end of ends.reverse()) await end()
  })

  const open = (context: TestContext, path: string, origin = http): Promise<Page> => openPage(context, browser, origin + path)

  const logIn = (page: Page, username = 'admin', password = PASSWORD): Promise<void> => fillLogin(page, password, username)

  async function client(context: TestContext, clientId: string, node = 1, options: IClientOptions = {}): Promise<MqttClient> {
    const url = `mqtt://127.0.0.1:${cluster.process(node).port}`
    const connected = await connectAsync(url, { clientId, reconnectPeriod: 0, protocolVersion: 5, ...options })
    context.after(() => connected.endAsync(true))
    return connected
  }

  it('refuses a wrong password, and shows the node after a correct login', async (context) => {
    const page = await open(context, '/')
    await logIn(page, 'admin', 'wrong')
    await page.getByRole('alert').getByText('Unknown user name, or wrong password').waitFor()
    await logIn(page)
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    await page.getByText(`mqtt 127.0.0.1:${cluster.process(1).port}`).waitFor()
    await page.getByText('All 3 nodes ready').waitFor()
    await page.getByRole('definition').filter({ hasText: 'meta, broker, engine' }).waitFor()
    await page.getByTitle('Roles').filter({ hasText: 'meta, broker, engine' }).nth(2).waitFor()

    await page.reload()
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    await page.getByRole('button', { name: 'Log out' }).click()
    await page.getByLabel('Password').waitFor()
    await page.reload()
    await page.getByLabel('Password').waitFor()
  })

  it('shows the commit of every node', async (context) => {
    const version = execFileSync(process.execPath, [EXECUTABLE, '--version', '--verbose'], { encoding: 'utf8' })
    const commit = /^commit (.+)$/m.exec(version)?.[1] ?? assert.fail(version)
    const page = await open(context, '/')
    await logIn(page)
    await page.getByRole('definition').filter({ hasText: commit }).first().waitFor()
    await page.getByText(`Commit ${commit}`, { exact: true }).nth(2).waitFor()
  })

  it('shows the message rate', async (context) => {
    const publisher = await client(context, 'publisher')
    const page = await open(context, '/')
    await logIn(page)
    const figure = page.locator('dl.figures div', { hasText: 'Messages in' }).locator('dd')
    await figure.waitFor()
    // A rate needs a second sample of the counters.
    while (!/[1-9]/.test((await figure.textContent()) ?? '')) await publisher.publishAsync('plant/line1', 'hello', { qos: 1 })
  })

  it('finds a client whose id is markup, shows it as text, and disconnects it', async (context) => {
    await client(context, 'meter-7')
    const victim = await client(context, MARKUP)
    await victim.subscribeAsync('<b>plant</b>/#')
    const closed = new Promise((resolve) => victim.once('close', () => resolve(undefined)))
    const page = await open(context, '/')
    await logIn(page)
    await page.getByRole('link', { name: 'Clients', exact: true }).click()
    await page.getByRole('link', { name: 'meter-7' }).waitFor()

    await page.keyboard.press('/')
    await page.keyboard.type('<img')
    await page.getByRole('link', { name: 'meter-7' }).waitFor({ state: 'detached' })
    await page.getByRole('link', { name: MARKUP }).click()
    await page.getByRole('heading', { name: MARKUP }).first().waitFor()
    await page.getByText('<b>plant</b>/#').waitFor()
    await page.getByRole('button', { name: 'Disconnect' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Disconnect' }).click()
    await closed
    await page.getByText('Not connected').waitFor()
    assert.equal(await page.locator('main img, main b').count(), 0)

    await page.goBack()
    await page.getByText('No connected client matches').waitFor()
  })

  it('hides the disconnect button from viewers', async (context) => {
    await client(context, 'meter-8')
    const token = await login(http)
    const created = await fetch(`${http}/api/v1/operators`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}` },
      body: JSON.stringify({ username: 'guest', password: PASSWORD, role: 'viewer' }),
    })
    assert.equal(created.status, 200)
    const page = await open(context, '/#/clients/meter-8')
    await logIn(page, 'guest')
    await page.getByText('Keep alive').waitFor()
    assert.equal(await page.getByRole('button', { name: 'Disconnect' }).count(), 0)
  })

  it('asks for a new login after expiry, and keeps the page state', async (context) => {
    await client(context, 'late')
    const page = await open(context, '/#/clients')
    await logIn(page, 'guest')
    const heading = page.getByRole('heading', { name: 'Clients', level: 1 })
    await heading.waitFor()
    const before = await heading.elementHandle()
    const headers = { authorization: `Bearer ${await login(http)}` }
    const deleted = await fetch(`${http}/api/v1/operators/guest`, { method: 'DELETE', headers })
    assert.equal(deleted.status, 204)
    await page.getByText('Your login has expired').waitFor()
    await page.keyboard.press('Escape')
    await logIn(page)
    await page.getByText('role admin').waitFor()
    assert.equal(await before?.evaluate((element) => element.isConnected), true)
    await page.getByRole('link', { name: 'late' }).click()
    await page.getByText('Keep alive').waitFor()
  })

  it('shows and disconnects a client whose id is two dots, which browsers drop from a path', async (context) => {
    const dots = await client(context, '..')
    const closed = new Promise((resolve) => dots.once('close', () => resolve(undefined)))
    const page = await open(context, '/#/clients')
    await logIn(page)
    await page.getByRole('link', { name: '..', exact: true }).click()
    await page.getByText('Keep alive').waitFor()
    await page.getByRole('button', { name: 'Disconnect' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Disconnect' }).click()
    await closed
    await page.getByText('Not connected').waitFor()
  })

  it('paginates a long list', async (context) => {
    for (let at = 10; at < 70; at++) await client(context, `many-${at}`)
    const page = await open(context, '/#/clients?by=clientId&text=many-')
    await logIn(page)
    await page.getByRole('link', { name: 'many-59' }).waitFor()
    await page.getByRole('link', { name: 'Next' }).click()
    await page.getByRole('link', { name: 'many-60' }).waitFor()
    assert.equal(await page.getByRole('link', { name: /^many-/ }).count(), 10)
    await page.getByRole('link', { name: 'Previous' }).click()
    await page.getByRole('link', { name: 'many-10' }).waitFor()
  })

  it('shows the data of three nodes on every page', async (context) => {
    const persistent = { clean: false, properties: { sessionExpiryInterval: 3600 } }
    const offline = await client(context, 'archive', 2, persistent)
    await offline.subscribeAsync('plant/#', { qos: 1 })
    await offline.endAsync()
    const worker = await client(context, 'worker', 3)
    await worker.subscribeAsync('$share/workers/jobs/#', { qos: 1 })
    await worker.publishAsync('plant/line1', '{"watts": 230}', { qos: 1, retain: true })
    await worker.publishAsync('$delayed/3600/plant/shift', 'over', { qos: 1 })
    const page = await open(context, '/')
    await logIn(page)
    // The expected content, by section name.
    for (const [section, text] of [
      ['Sessions', 'archive'],
      ['Subscriptions', 'plant/#'],
      ['Shared subscriptions', 'workers'],
      ['Topics', 'plant'],
      ['Retained', '{"watts": 230}'],
      ['Delayed', 'plant/shift'],
      ['Configuration', 'http_port'],
      ['Access', 'There are no users. Listeners accept connections from this machine only.'],
      ['MQTT client', 'mqtt.ws_port = 8083'],
      ['Cluster', 'have a leader'],
    ] as const) {
      await openSection(page, section)
      await page.getByRole('main').getByText(text).first().waitFor()
    }
    await eventually(async () => assert.equal(await page.getByRole('list', { name: 'Nodes' }).getByText('Ready').count(), 3))

    await openSection(page, 'Events')
    await page.getByRole('status').getByText('Live').waitFor()
    // Events from other nodes start a moment later.
    await eventually(async () => {
      await (await client(context, 'comes-late', 3)).endAsync()
      assert.ok(await page.getByRole('link', { name: 'comes-late' }).first().isVisible())
    })
  })

  it('shows the numbers of a JSON payload digit for digit', async (context) => {
    const payload = '{"payload":[8121069193333309404,21.0,{}],"note":"a\\",:"}'
    await (await client(context, 'exact')).publishAsync('exact', payload, { qos: 1 })
    const page = await open(context, '/#/topics/exact?payload=json')
    await logIn(page)
    await page.getByText(payload).click()
    const lines = ['{', '  "payload": [', '    8121069193333309404,', '    21.0,', '    {}', '  ],', '  "note": "a\\",:"', '}']
    assert.equal(await page.locator('pre.payload').textContent(), lines.join('\n'))
  })

  it('creates a connector, previews a message, and shows the sent count', async (context) => {
    const page = await open(context, '/#/connectors')
    await logIn(page)
    await page.getByRole('button', { name: 'Add a connector' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Type', { exact: true }).selectOption('file')
    await dialog.getByLabel('Name', { exact: true }).fill('notes')
    await dialog.getByLabel('Topics').fill('notes/#')
    await dialog.getByLabel('file', { exact: true }).fill('../notes')
    await dialog.getByRole('button', { name: 'Add', exact: true }).click()
    await dialog.getByRole('alert').getByText('Expected the name of a file').waitFor()
    await dialog.getByLabel('file', { exact: true }).fill('notes.jsonl')
    await dialog.getByText('Test with a sample message').click()
    await dialog.getByLabel('Sample topic').fill('notes/a')
    await dialog.getByRole('button', { name: 'Preview' }).click()
    await dialog.getByText('"topic": "notes/a"').waitFor()
    await dialog.getByRole('button', { name: 'Add', exact: true }).click()
    const row = page.getByRole('row', { name: 'notes' })
    await row.getByText('running').waitFor()
    const writer = await client(context, 'writer', 2)
    await writer.publishAsync('notes/a', 'kept', { qos: 1 })
    await untilCarried(row, 1)
    await row.getByRole('button', { name: 'Delete' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
    await page.getByText('There are no connectors').waitFor()
  })

  it("shows a connector's dead letters and replays them", async (context) => {
    let isClosed = true
    const service = createServer((_, response) => response.writeHead(isClosed ? 422 : 200).end('not today')).listen(0, '127.0.0.1')
    context.after(() => void service.close())
    await once(service, 'listening')
    const api = await ConnectorApi.login(cluster.process(1).httpPort, PASSWORD)
    const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
    await api.set('hook', { type: 'http', filter: 'hook/#', url })
    await (await client(context, 'hook-writer')).publishAsync('hook/a', 'open up', { qos: 1 })
    const page = await open(context, '/#/connectors')
    await logIn(page)
    await page.getByRole('row', { name: 'hook' }).getByRole('link', { name: '1' }).click()
    const row = page.getByRole('row', { name: 'hook/a' })
    await row.getByText('422 not today').waitFor()
    await row.getByText('open up').waitFor()
    isClosed = false
    await row.getByRole('button', { name: 'Replay' }).click()
    await page.getByText('There are no dead letters').waitFor()
    await api.remove('hook')
  })

  it('publishes a message, and finds it among those of the topic', async (context) => {
    const page = await open(context, '/#/topics/hall%2Flamp')
    await logIn(page)
    await page.getByText('This topic has no stored messages').waitFor()
    await page.getByRole('button', { name: 'Publish' }).click()
    await page.getByLabel('Payload', { exact: true }).fill('{"on": true}')
    await page.getByRole('dialog').getByRole('button', { name: 'Publish' }).click()
    await page.getByText('The message was published').waitFor()
    await page.getByLabel('Payloads').selectOption('hex')
    await page.getByRole('button', { name: '7b226f6e22' }).click()
    await page.getByText('7b 22 6f 6e 22 3a 20 74 72 75 65 7d').waitFor()
    await page.getByLabel('Start').selectOption('earliest')
    await page.getByRole('button', { name: '7b226f6e22' }).waitFor()
  })

  it('explains on any node why a client gets no messages from a topic', async (context) => {
    const narrow = await client(context, 'narrow', 2)
    await narrow.subscribeAsync('Hall/door')
    await narrow.publishAsync('hall/door', 'open', { qos: 1 })
    const page = await open(context, '/#/diagnosis')
    await logIn(page)
    await page.getByLabel('Client id').fill('narrow')
    await page.getByLabel('Topic').fill('hall/door')
    await page.keyboard.press('Enter')
    await page.getByText('1 problem is blocking delivery').waitFor()
    await page.getByText("subscribed to 'Hall/door', which does not match the topic: it differs in upper and lower case").waitFor()
  })

  it('creates a user and an ACL rule, which apply on every node', async (context) => {
    const page = await open(context, '/#/access')
    await logIn(page)
    await page.getByRole('button', { name: 'Create user' }).click()
    await page.getByLabel('User name', { exact: true }).fill('meter-7')
    await page.getByLabel('Password', { exact: true }).fill(PASSWORD)
    await page.getByLabel('Allow anonymous clients').selectOption('true')
    await page.getByRole('button', { name: 'Create', exact: true }).click()
    await page.getByText('meter-7 was saved').waitFor()
    await page.getByRole('link', { name: 'ACL rules' }).click()
    await page.getByRole('button', { name: 'Add rule' }).click()
    await page.getByLabel('Name', { exact: true }).fill('no-secrets')
    await page.getByLabel('Permission', { exact: true }).selectOption('deny')
    await page.getByLabel('Topics').fill('secret/#')
    await page.getByLabel('Users', { exact: true }).fill('meter-7')
    await page.getByRole('button', { name: 'Save', exact: true }).click()
    await page.getByText('Rule no-secrets was saved').waitFor()
    await page.getByRole('link', { name: 'Who has access' }).click()
    await page.getByRole('table', { name: 'Listeners' }).getByText('built-in user').first().waitFor()
    await page.getByLabel('User', { exact: true }).fill('meter-7')
    await page.getByLabel('Topic, queue or exchange').fill('secret/plans')
    await page.getByRole('button', { name: 'Check', exact: true }).click()
    await page.getByRole('row', { name: /mqtt denied .*no-secrets/ }).waitFor()
    await page.getByRole('link', { name: 'ACL rules' }).click()

    // Another node has the user and the rule a moment later.
    const other = await ConnectorApi.login(cluster.process(2).httpPort, PASSWORD)
    await eventually(async () => assert.match(JSON.stringify(await other.ask('GET', '/users')), /meter-7/))
    await eventually(async () => assert.match(JSON.stringify(await other.ask('GET', '/rules')), /no-secrets/))
    const meter = await client(context, 'meter', 2, { username: 'meter-7', password: PASSWORD })
    await assert.rejects(meter.subscribeAsync('secret/a', { qos: 1 }))
    await meter.subscribeAsync('open/a', { qos: 1 })
  })

  it('lets admins create operators and API keys, and others only change their password', async (context) => {
    const page = await open(context, '/#/operators')
    await logIn(page)
    await page.getByRole('button', { name: 'Create operator' }).click()
    await page.getByLabel('User name', { exact: true }).fill('ann')
    await page.getByLabel('Password', { exact: true }).fill(PASSWORD)
    await page.getByLabel('Role', { exact: true }).selectOption('operator')
    await page.getByRole('button', { name: 'Create', exact: true }).click()
    await page.getByText('ann was created').waitFor()

    await page.getByRole('link', { name: 'API keys' }).click()
    await page.getByRole('button', { name: 'Create key' }).click()
    await page.getByLabel('Name', { exact: true }).fill('grafana')
    await page.getByRole('button', { name: 'Create', exact: true }).click()
    const [name, value] = ((await page.getByText('Authorization: ').textContent()) ?? '').split(': ')
    const statusOfKey = async () => (await fetch(`${http}/api/v1/me`, { headers: { [name ?? '']: value ?? '' } })).status
    assert.equal(await statusOfKey(), 200)
    await page.getByRole('button', { name: 'Delete' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
    await page.getByText('There are no API keys').waitFor()
    assert.equal(await statusOfKey(), 401)

    await page.getByRole('button', { name: 'Log out' }).click()
    await logIn(page, 'ann')
    await page.getByText('requires the admin role').waitFor()
    assert.equal(await page.getByRole('button', { name: 'Create' }).count(), 0)
    await page.getByRole('button', { name: 'Change my password' }).click()
    await page.getByLabel('Old password').fill(PASSWORD)
    await page.getByLabel('New password').fill('another password')
    await page.getByRole('button', { name: 'Change', exact: true }).click()
    await page.getByText('Your login has expired').waitFor()
  })

  it('connects to its node over MQTT without violating the Content Security Policy', async (context) => {
    const server = await ServerProcess.start({
      directory: temporaryDirectory(context),
      settings: [`admin.password=${PASSWORD}`, `mqtt.ws_port=${await freePort()}`],
      context,
    })
    const page = await open(context, '/#/mqtt-client', `http://127.0.0.1:${server.httpPort}`)
    await logIn(page)
    await Promise.all([page.waitForRequest('**/console/mqtt.js'), page.getByRole('button', { name: 'Connect' }).click()])
    await page.getByLabel('Topic filter').fill('hall/#')
    await page.getByRole('button', { name: 'Subscribe', exact: true }).click()
    await page.getByRole('button', { name: 'Unsubscribe' }).waitFor()
    await page.getByLabel('Topic', { exact: true }).fill('hall/lamp')
    await page.getByLabel('Payload').fill('<b>on</b>')
    await page.getByRole('button', { name: 'Publish' }).click()
    await page.getByRole('list', { name: 'Received messages' }).getByText('<b>on</b>').waitFor()

    await page.getByLabel('Topic', { exact: true }).fill('hall/#')
    await page.getByRole('button', { name: 'Publish' }).click()
    await page.getByRole('alert').getByText('Disconnected by the broker: Malformed Packet').waitFor()
    await page.getByRole('button', { name: 'Connect' }).click()
    await page.getByRole('button', { name: 'Disconnect' }).click()
    await page.getByText('Not connected').waitFor()
    assert.equal(await page.getByRole('alert').count(), 0)

    const api = await ConnectorApi.login(server.httpPort, PASSWORD)
    await api.ask('POST', '/bans', { kind: 'client-id', value: 'banned' })
    await page.getByLabel('Client id').fill('banned')
    await page.getByRole('button', { name: 'Connect' }).click()
    await page.getByRole('alert').getByText('Connection refused: Banned').waitFor()
  })

  it('describes every route of the API, with a call for curl and one for the shell', async (context) => {
    const page = await open(context, '/api/docs')
    await page.getByRole('heading', { name: 'Admin API' }).waitFor()
    const { paths } = (await (await fetch(`${http}/api/openapi.json`)).json()) as { paths: Record<string, object> }
    const count = Object.values(paths).flatMap((operations) => Object.keys(operations)).length
    assert.equal(await page.locator('details').count(), count)

    await page.getByLabel('Search routes').fill('disconnect a client')
    assert.equal(await page.locator('details').count(), 1)
    await page.getByText('Disconnect a client').click()
    await page.getByText(`curl -X DELETE '${http}/api/v1/clients/CLIENT-ID'`).waitFor()
    await page.getByText('robustmq ctl clients disconnect CLIENT-ID').waitFor()
    await page.getByRole('row', { name: '404' }).waitFor()
  })
})

async function login(http: string): Promise<string> {
  const body = JSON.stringify({ username: 'admin', password: PASSWORD })
  const response = await fetch(`${http}/api/v1/login`, { method: 'POST', body })
  return ((await response.json()) as { readonly token: string }).token
}
