// SPDX-License-Identifier: Apache-2.0
// History, node resources, session backlogs and invisible characters, through the API and in Chromium.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connectAsync, type MqttClient } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage, openSection } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'

const LOGIN = `admin.password=${PASSWORD}`

async function connect(context: TestContext, { port }: ServerProcess, clientId: string): Promise<MqttClient> {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { clientId, clean: false, reconnectPeriod: 0 })
  context.after(() => client.endAsync(true))
  return client
}

async function ratesOf(api: ConnectorApi): Promise<readonly number[]> {
  const { data } = (await api.ask('GET', '/history?range=5m')) as { data: { messagesIn: number }[] }
  return data.map(({ messagesIn }) => messagesIn)
}

/** Waits until the rates of the two-second steps add up to `count` messages, and the step in progress has none. */
const untilRecorded = (api: ConnectorApi, count: number): Promise<void> =>
  eventually(
    async () => {
      const rates = await ratesOf(api)
      assert.deepEqual([Math.round(2 * rates.reduce((sum, rate) => sum + rate, 0)), rates.at(-1)], [count, 0])
    },
    { intervalMs: 500 },
  )

/** The first step after a start is shorter than two seconds. */
const untilFullStep = (api: ConnectorApi): Promise<void> =>
  eventually(async () => assert.ok((await ratesOf(api)).length > 1), { intervalMs: 500 })

test('the history of a node with workers survives a restart', async (context) => {
  const options = {
    context,
    directory: temporaryDirectory(context),
    settings: [LOGIN, 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`],
  }
  const node = await ServerProcess.start(options)
  const api = await ConnectorApi.login(node.httpPort)
  await untilFullStep(api)
  for (const clientId of 'abcd') await (await connect(context, node, clientId)).publishAsync('plant/1', 'x', { qos: 1 })
  await untilRecorded(api, 4)
  assert.equal(await node.stop(), 0)

  const restarted = await ServerProcess.start(options)
  await untilRecorded(await ConnectorApi.login(restarted.httpPort), 4)
  assert.equal(await restarted.stop(), 0)
})

test('the console of a meta-only node', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'], brokers: 2 }, { settings: [LOGIN] })
  const [first, second] = cluster.brokers as [ServerProcess, ServerProcess]
  const { httpPort } = cluster.process(1)
  const api = await ConnectorApi.login(httpPort)
  await untilFullStep(api)
  const offline = await connect(context, first, 'pump\u202e1\u200b')
  await offline.subscribeAsync('plant/#', { qos: 1 })
  await offline.endAsync()
  const publishers = [await connect(context, first, 'one'), await connect(context, second, 'two')]
  for (let at = 0; at < 60; at++) await publishers[at % 2]?.publishAsync('plant/\u2066a', `reading ${at}\n\x1b[0m`, { qos: 1 })
  const browser = await launchChromium()
  const page = await openPage(context, browser, `http://127.0.0.1:${httpPort}/`)
  context.after(() => browser.close())
  await logIn(page, PASSWORD)

  await context.test('charts the traffic of all brokers from before the page was loaded', async () => {
    await untilRecorded(api, 60)
    await page.getByLabel('Time range').selectOption('24h')
    await page.reload()
    assert.equal(await page.getByLabel('Time range').inputValue(), '24h')
    const points = await page.getByRole('region', { name: 'Messages per second' }).locator('polyline').first().getAttribute('points')
    assert.ok(
      points?.split(' ').some((point) => !point.endsWith(',120.0')),
      `the line leaves the axis: ${points}`,
    )
  })

  await context.test('shows the resources of every node', async () => {
    await eventually(async () => assert.equal(await page.getByRole('meter').count(), 4 * 3))
    await page.getByRole('link', { name: 'Node 2', exact: true }).click()
    await page.getByRole('img', { name: /^Now: resident [\d.]+ MiB/ }).waitFor()
    await page.getByRole('img', { name: 'Now: connected 0' }).waitFor()
  })

  await context.test('shows a backlog and its messages, with invisible characters escaped', async () => {
    const shown = 'pump\\u202e1\\u200b'
    await openSection(page, 'Sessions')
    await page.getByRole('row', { name: /pump/ }).getByRole('cell', { name: '60', exact: true }).waitFor()
    await page.getByTitle(shown).click()
    await page.getByRole('button', { name: /reading 0/ }).click()
    assert.equal(await page.locator('h1').textContent(), shown)
    await eventually(async () => assert.equal(await page.title(), `${shown} · RobustMQ`))
    assert.equal(await page.locator('pre.payload').textContent(), 'reading 0\n\\x1b[0m')
    assert.doesNotMatch(await page.content(), /\p{Cf}/u)
    await page.getByRole('link', { name: 'Next' }).click()
    await eventually(async () => assert.equal(await page.getByText('plant/\\u2066a').count(), 10))
  })

  await context.test('lists sessions, and names the missing history, while the engine is down', async () => {
    await cluster.process(2).kill()
    await page.getByRole('link', { name: 'Overview' }).click()
    await page.getByText('The charts lack the history of node 2.').waitFor()
    await openSection(page, 'Sessions')
    // The read of the backlog either fails or outlasts its budget. Neither may show a number.
    const noCount = { name: /^(–|unknown)$/ }
    await page.getByRole('row', { name: /pump/ }).getByRole('cell', noCount).waitFor()
  })
})
