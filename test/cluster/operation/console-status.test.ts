// SPDX-License-Identifier: Apache-2.0
// What the console says about a node is true, and its controls do what they say, on a laptop and on a phone.
import assert from 'node:assert/strict'
import { mkdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { type TestContext, test } from 'node:test'
import { connectAsync, type IClientOptions } from 'mqtt'
import type { Locator, Page } from 'playwright-core'
import { ctl } from '../amqp/admin-calls.ts'
import { pathsIn } from '../backups/site.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { checkLayout, LAPTOP, launchChromium, logIn, openPage, PHONE, visit } from '../console-browser.ts'
import { eventually, until } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { portSettings, protocolPorts } from './protocol-clients.ts'

interface Scene {
  readonly scope: TestContext
  readonly page: Page
  readonly api: ConnectorApi
  readonly node: ServerProcess
  readonly vault: string
}

const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 3600 } }

const connect = ({ port }: ServerProcess, clientId: string, options: IClientOptions = {}) =>
  connectAsync(`mqtt://127.0.0.1:${port}`, { clientId, protocolVersion: 5, reconnectPeriod: 0, ...options })

async function leaveSession(node: ServerProcess, clientId: string, filter: string): Promise<void> {
  const client = await connect(node, clientId, PERSISTENT)
  await client.subscribeAsync(filter, { qos: 1 })
  await client.endAsync()
}

const publish = (api: ConnectorApi, topic: string, count: number, payload = 'x') =>
  api.ask('POST', '/publish/bulk', new Array(count).fill({ topic, payload, qos: 1 }))

const button = (within: Page | Locator, name: string): Locator => within.getByRole('button', { name, exact: true })

async function atBothWidths(page: Page, check: () => Promise<void>): Promise<void> {
  for (const size of [PHONE, LAPTOP]) {
    await page.setViewportSize(size)
    await check()
  }
}

/** Each of `parts` is visible, and the page fits, at both widths. */
async function shows(page: Page, name: string, ...parts: readonly (string | RegExp | Locator)[]): Promise<void> {
  await atBothWidths(page, async () => {
    for (const part of parts) await (typeof part === 'string' || part instanceof RegExp ? page.getByText(part) : part).first().waitFor()
  })
  await checkLayout(page, name)
}

/** Presses a button at both widths, and waits each time for a new request to `path`. */
const startsRequest = (page: Page, name: string, path: string): Promise<void> =>
  atBothWidths(page, async () => {
    await Promise.all([page.waitForRequest((request) => request.url().includes(`/api/v1${path}?`)), button(page, name).click()])
  })

const STEPS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  'the diagnosis names the real cause, and Diagnose runs it again': async ({ scope, page, api, node }) => {
    const diagnoses = async (client: string, topic: string, finding: string | RegExp): Promise<void> => {
      await visit(page, `diagnosis?${new URLSearchParams({ client, topic })}`)
      await shows(page, `diagnosis-${client}`, finding)
    }
    await leaveSession(node, 'resumed', 'vault/#')
    await api.ask('PUT', '/rules/no-vault', { permission: 'deny', action: 'subscribe', topics: ['vault/#'], qos: [1, 2] })
    const [resumed, eager] = [await connect(node, 'resumed', PERSISTENT), await connect(node, 'eager')]
    scope.after(() => Promise.all([resumed.endAsync(true), eager.endAsync(true)]))
    await assert.rejects(eager.subscribeAsync('vault/a', { qos: 1 }))
    await diagnoses('resumed', 'vault/a', "at QoS 1 to 'vault/#': rule 'no-vault' denies it")
    await diagnoses('eager', 'vault/a', "at QoS 1 to 'vault/a': rule 'no-vault' denies it")
    await api.ask('DELETE', '/rules/no-vault')

    await leaveSession(node, 'worker', '$share/crew/jobs')
    await publish(api, 'jobs', 5)
    await diagnoses('worker', 'jobs', '5 messages are queued for its shared subscription')
    await api.ask('DELETE', '/sessions/worker')
    await startsRequest(page, 'Diagnose', '/diagnosis')
    await shows(page, 'diagnosis-deleted', "An operator deleted the client's session")

    await api.ask('POST', '/bans', { kind: 'client-id', value: 'outcast' })
    await assert.rejects(connect(node, 'outcast'))
    await api.ask('DELETE', '/bans/client-id/outcast')
    await diagnoses('outcast', 'jobs', /Past event: .*banned/)

    await visit(page, 'clients/eager')
    await page.getByLabel('Why does this client').fill('jobs')
    await startsRequest(page, 'Diagnose', '/diagnosis')
  },
  'Trace starts a new trace with the same input': async ({ page }) => {
    await page.route('**/api/v1/trace?*', (route) => route.fulfill({ contentType: 'text/event-stream', body: '' }), { times: 1 })
    await visit(page, 'trace?clientId=eager')
    await page.getByText('Ended').waitFor()
    await startsRequest(page, 'Trace', '/trace')
    await shows(page, 'trace', page.getByRole('status').getByText('Live'))
  },
  'a request is checked from an address': async ({ page, api }) => {
    await api.ask('PUT', '/rules/no-guests', { permission: 'deny', action: 'publish', topics: ['#'], ip: ['10.9.0.0/16'] })
    await visit(page, 'access?show=listeners')
    await page.getByLabel('Client address').fill('10.9.1.1')
    await page.getByLabel('Topic, queue or exchange').fill('plant/1')
    await startsRequest(page, 'Check', '/access/check')
    await shows(page, 'check', page.getByRole('row', { name: /^mqtt .*denied .*rule 'no-guests'/ }))
  },
  'a preview says that messages are deleted now, and how a denied subscription comes back': async ({ page, api, node }) => {
    const effects = page.getByRole('list', { name: 'Effects' })
    const dismiss = async (): Promise<void> => {
      await button(page.getByRole('dialog').last(), 'Cancel').click()
      await page.reload()
    }
    await visit(page, 'configuration?text=engine.retention.max_age')
    await button(page.getByRole('row', { name: /^engine.retention.max_age/ }), 'Change').click()
    await page.getByRole('dialog').getByRole('textbox').fill('1s')
    await page.keyboard.press('Enter')
    await shows(page, 'retention', effects.getByText(/retention falls from 7d to 1s.*older messages are deleted now, permanently/))
    await dismiss()

    await api.ask('PUT', '/rules/lobby', { order: 1, permission: 'allow', action: 'subscribe', topics: ['lobby'] })
    await api.ask('PUT', '/rules/no-lobby', { order: 2, permission: 'deny', action: 'subscribe', topics: ['lobby'] })
    await leaveSession(node, 'guest', 'lobby')
    await visit(page, 'access?show=rules')
    await page
      .getByRole('row', { name: /^lobby/ })
      .getByRole('button', { name: /Delete|Remove/ })
      .click()
    await shows(page, 'denial', effects.getByText(/'guest' to 'lobby' is denied; it gets its backlog only if it is allowed again/))
    assert.equal(await effects.getByText('Held changes').count(), 0)
    await dismiss()
  },
  'times are in UTC and say so, and a topic opens at a relative time': async ({ page, api }) => {
    await publish(api, 'clock', 1, 'tick')
    const { data } = (await api.ask('GET', '/messages?topic=clock')) as { readonly data: readonly [{ readonly storedAt: string }] }
    const { storedAt } = data[0]
    const row = page.getByRole('button', { name: new RegExp(`${storedAt.slice(11, 19)} UTC.*tick`) })
    await visit(page, 'topics/clock?from=now-1h')
    await shows(page, 'relative-time', row, 'Showing from now-1h')
    await page.getByLabel('Time', { exact: true }).fill('2026-01-31T09:30')
    await button(page, 'Go').click()
    await page.waitForURL(/from=2026-01-31T09%3A30%3A00.000Z/)
    await visit(page, `search?topic=clock&from=${storedAt.slice(0, 10)}`)
    await shows(page, 'search', row, 'From (UTC)')
  },
  'a page that cannot be rendered says so, and the others still work': async ({ page }) => {
    await page.route('**/api/v1/delayed?*', (route) => route.fulfill({ json: { data: [null], meta: {} } }), { times: 1 })
    await visit(page, 'delayed')
    await shows(page, 'error', 'This page could not be shown')
    await visit(page, 'retained')
    await page.getByText('There are no retained messages.').waitFor()
  },
  'a payload that is cut or binary has a label': async ({ page, api }) => {
    await api.ask('POST', '/publish', { topic: 'long', payload: 'word '.repeat(410), qos: 1, retain: true })
    await api.ask('POST', '/publish', { topic: 'binary', payload: '/wD+', payloadEncoding: 'base64', qos: 1, retain: true })
    await visit(page, 'retained')
    await shows(page, 'retained', 'start of 2.0 KiB', page.getByRole('table').getByText('base64'))
    await visit(page, 'mqtt-client')
    await button(page, 'Connect').click()
    await page.getByLabel('Topic filter').fill('binary')
    await button(page, 'Subscribe').click()
    await shows(page, 'mqtt-client', page.getByRole('listitem').filter({ hasText: 'ff00fe' }).getByText('hex'))
  },
  'a delayed message is kept or deleted': async ({ page, node }) => {
    const client = await connect(node, 'planner')
    await client.publishAsync('$delayed/3600/later', 'x', { qos: 1 })
    await client.endAsync()
    await visit(page, 'delayed')
    await atBothWidths(page, async () => {
      await button(page, 'Cancel').click()
      assert.deepEqual(await page.getByRole('dialog').getByRole('button').allInnerTexts(), ['Keep', 'Delete message'])
      await button(page, 'Keep').click()
    })
    await button(page, 'Cancel').click()
    await button(page, 'Delete message').click()
    await page.getByText('There are no delayed messages.').waitFor()
  },
  'dead letters are paged, and counted while they wait': async ({ scope, page, api }) => {
    let status = 400
    const port = await freePort()
    const sink = createServer((request, response) =>
      request.resume().on('end', () => response.writeHead(request.url === '/bad' ? status : 204).end()),
    )
    sink.listen(port, '127.0.0.1')
    scope.after(() => void sink.close().closeAllConnections())
    await api.set('hook', { type: 'http', filter: 'orders/#', url: `http://127.0.0.1:${port}/\${topic.1}` })
    await api.until('hook', ({ state }) => state === 'running')
    // A sink that takes nothing at all would block the connector.
    for (const count of [35, 70, 105]) {
      await publish(api, 'orders/good', 1)
      await publish(api, 'orders/bad', 35, 'word '.repeat(410))
      await api.until('hook', ({ deadLetters }) => deadLetters === count, 20_000)
    }
    const listed = JSON.parse(await ctl(api.port, 'connectors', 'dead-letters', 'hook', '--all', '--json')) as readonly { id: string }[]
    assert.equal(new Set(listed.map(({ id }) => id)).size, 105)

    await visit(page, 'connectors')
    const link = page.getByRole('link', { name: '105' })
    await shows(page, 'dead-letter-count', link)
    await link.click()
    for (const number of [2, 3]) {
      await page.getByRole('link', { name: 'Next' }).click()
      await page.getByText(`Page ${number}`).waitFor()
    }
    await eventually(async () => assert.equal(await page.locator('tbody tr').count(), 5))
    await shows(page, 'dead-letters', '105 dead letters', 'start of 2.0 KiB', 'Previous')
    status = 204
    await button(page, 'Replay all').click()
    await page.getByText('There are no dead letters.').waitFor()
    await visit(page, 'connectors')
    await shows(page, 'replayed', page.getByRole('cell', { name: /0 105 so far$/ }))
    assert.equal(await link.count(), 0)
  },
  'the lag of a Kafka group includes a partition without an offset': async ({ page, api }) => {
    await api.ask('POST', '/kafka/topics', { name: 'events', partitions: 2 })
    await api.ask('POST', '/kafka/groups/audit/reset', { topic: 'events', partitions: [0], to: 'earliest' })
    for (const partition of [1, 1, 1]) await api.ask('POST', '/kafka/topics/events/messages', { partition, payload: 'x' })
    await visit(page, 'kafka-groups')
    await shows(page, 'lag', page.getByRole('row', { name: /^audit .*about 3/ }))
    await visit(page, 'kafka-groups/audit')
    await shows(page, 'partition-lag', page.getByRole('row', { name: /^events .*1 .*about 3/ }))
  },
  'the largest backlog is found behind 500 other sessions, and a paused connector is ranked': async ({ page, api, node }) => {
    for (let wave = 0; wave < 11; wave++)
      await Promise.all(Array.from({ length: 50 }, (_, at) => leaveSession(node, `a-${wave}-${at}`, 'few')))
    await leaveSession(node, 'zulu', 'many')
    await api.ask('POST', '/connectors/hook/pause')
    await api.until('hook', ({ state }) => state === 'paused')
    await Promise.all([publish(api, 'few', 1), publish(api, 'many', 900), publish(api, 'orders/2', 40)])
    await visit(page, '')
    const rows = page.getByRole('table', { name: 'Largest backlogs' }).locator('tbody tr')
    await shows(
      page,
      'ranking',
      rows.nth(0).filter({ hasText: /^zuluMQTT session900$/ }),
      rows.filter({ hasText: /^hookConnectorup to \d+$/ }),
    )
    assert.match(await ctl(api.port, 'backlogs', 'list', '--kind', 'session', '--limit', '1'), /^KIND.*\nsession +zulu .* 900 .*\n$/)
  },
  'the stored size of a filter and its largest topics, in the console and in ctl': async ({ page, api }) => {
    for (const camera of [1, 3, 2]) await publish(api, `camera/${camera}`, camera, 'x'.repeat(100_000))
    await publish(api, 'camera-shop', 1)
    const total = /586 KiB in 6 messages of 3 topics/
    await visit(page, `topics/${encodeURIComponent('camera/#')}`)
    await page.getByRole('link', { name: total }).click()
    const topics = page.getByRole('table', { name: 'Largest topics' }).getByRole('link')
    await eventually(async () => assert.deepEqual(await topics.allInnerTexts(), ['camera/3', 'camera/2', 'camera/1']))
    await shows(page, 'sizes', total, page.getByRole('link', { name: 'zulu' }))
    await page.getByLabel('Type of backlog').selectOption('queue')
    await page.getByText('There is no backlog.').waitFor()

    assert.match(
      await ctl(api.port, 'topics', 'show', 'camera/#'),
      /^TOPIC.*\ncamera\/3 +3 .*\n.*\n.*\ntotal: 586.* in 6 messages of 3 topics\n$/,
    )
    const all = await ctl(api.port, 'topics', 'sizes')
    for (const row of [/^\$dlq\/\S*hook /m, /^events +3 /m]) assert.match(all, row)
    await assert.rejects(api.ask('DELETE', `/topics/${encodeURIComponent('camera/#')}`), /expected one topic, not a filter/)
  },
  'a support bundle has the workload, and no secret of a connector': async ({ api }) => {
    await api.ask('POST', '/amqp/queues', { name: 'stuck-queue' })
    const url = `http://127.0.0.1:${await freePort()}/`
    await api.set('billing', { type: 'http', filter: 'bills/#', url, headers: { authorization: 'Bearer hunter2' } })
    const bundle = await ctl(api.port, 'support-bundle')
    const parts = JSON.parse(bundle) as Record<string, unknown>
    const expected = { '/amqp/queues': 'stuck-queue', '/kafka/groups': 'audit', '/backlogs': 'zulu', '/connectors': 'billing' }
    for (const [path, name] of Object.entries(expected)) assert.match(JSON.stringify(parts[path]), new RegExp(`"${name}"`))
    assert.doesNotMatch(bundle, /hunter2/)
  },
  'deleted recovery points are reported, and the oldest point is one that exists': async ({ page, api, vault }) => {
    const status = () => api.ask('GET', '/backups') as Promise<{ readonly state: string; readonly oldestAt: string }>
    await until(async () => (await status()).state === 'ok')
    for (const name of pathsIn(vault).filter((path) => path.includes('/points/'))) rmSync(`${vault}/${name}`)
    await visit(page, 'cluster?show=archives')
    await button(page, 'Back up now').click()
    await page.getByText('A recovery point was written.').waitFor()
    await shows(page, 'backup', /the recovery points from .* are missing from the archive/)
    const { data } = (await api.ask('GET', '/backups/points')) as { readonly data: readonly { readonly completedAt: string }[] }
    assert.equal((await status()).oldestAt, data.at(-1)?.completedAt)
  },
  'when the node dies, its old data is marked as such': async ({ page, node }) => {
    await visit(page, '')
    const nodes = page.getByRole('list', { name: 'Nodes' })
    await nodes.getByText(/^Ready/).waitFor()
    await node.kill()
    await shows(page, 'stale', /This page could not be refreshed. It shows data from .* UTC/, nodes.getByText('Unknown'))
    assert.equal(await nodes.getByText(/^Ready/).count(), 0)
  },
}

test('the console of a node, in another time zone', async (context) => {
  const vault = `${temporaryDirectory(context)}/vault`
  mkdirSync(vault)
  const config = `backup = { archive = "vault", interval = "1h" }\n[[archive]]\nname = "vault"\ntype = "directory"\npath = "${vault}"\n`
  const node = await ServerProcess.start({
    context,
    config,
    directory: temporaryDirectory(context),
    settings: [`admin.password=${PASSWORD}`, `mqtt.ws_port=${await freePort()}`, ...portSettings(await protocolPorts())],
  })
  const api = await ConnectorApi.login(node.httpPort)
  const browser = await launchChromium()
  context.after(() => browser.close())
  await context.test('says what is true', async (running) => {
    const page = await openPage(running, browser, `http://127.0.0.1:${node.httpPort}/`, { viewport: LAPTOP, timezoneId: 'Asia/Kolkata' })
    await logIn(page, PASSWORD)
    for (const [name, step] of Object.entries(STEPS)) await running.test(name, (scope) => step({ scope, page, api, node, vault }))
  })
})
