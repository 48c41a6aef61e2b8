// SPDX-License-Identifier: Apache-2.0
// Placement, moves, and draining and removing a node, in Chromium.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { acceptEffects, checkLayout, launchChromium, logIn, openPage, screenshot } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fill } from '../nodes/placement-api.ts'

const CONFIG = `[[topic]]
filter = "load/#"
model = "independent"
replicas = 1
copies = 1
`
const NAME = '<img src=x>'

test('an admin finds a topic, drains its node, follows and speeds up the move, and removes the node', {
  timeout: 1_200_000,
}, async (context) => {
  const settings = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`, 'engine.stripes=1']
  const cluster = await MetaCluster.start(context, { settings, settingsOf: (node) => [`zone=z${node}`], config: CONFIG })
  await fill(cluster.process(1).port, NAME, 40)
  const locations = `/locations/mqtt/${encodeURIComponent(`load/${NAME}`)}`
  const first = await ConnectorApi.login(cluster.process(1).httpPort)
  const host = await eventually(async () => {
    const { data } = (await first.ask('GET', locations)) as { data: { leader?: number }[] }
    assert.ok(data[0]?.leader)
    return data[0].leader
  })
  const browser = await launchChromium()
  const page = await openPage(context, browser, `http://127.0.0.1:${cluster.process((host % 3) + 1).httpPort}/#/cluster`)
  context.after(() => browser.close())
  await logIn(page, PASSWORD)
  const open = (tab: string) => page.getByRole('navigation', { name: 'Tabs' }).getByRole('link', { name: tab }).click()
  const card = page
    .getByRole('list', { name: 'Nodes' })
    .getByRole('listitem')
    .filter({ hasText: `Zone z${host}` })
  const setRate = async (rate: string, shown: string): Promise<void> => {
    await page.getByRole('button', { name: 'Change rate' }).click()
    await page.getByLabel('Bytes per second').fill(rate)
    await page.keyboard.press('Enter')
    await page.getByText(shown).waitFor()
  }

  await open('Placement')
  await page.getByRole('cell', { name: 'cluster metadata' }).waitFor()
  await screenshot(page, 'placement')
  await page.getByRole('searchbox').fill(`load/${NAME}`)
  await page.getByRole('cell', { name: 'cluster metadata' }).waitFor({ state: 'detached' })
  await page.getByRole('row', { name: new RegExp(`topic load/${NAME} ${host} ${host} 4\\d`) }).waitFor()

  await open('Moves')
  await page.getByText('No replica is being moved.').waitFor()
  await setRate('1 MiB/s', 'at most 1.0 MiB/s')
  await open('Nodes and groups')
  await card.getByText('meta, broker, engine').waitFor()
  await card.getByRole('button', { name: 'Drain' }).click()
  await page.getByRole('button', { name: `Drain node ${host}` }).click()
  await card.getByText(/^Draining; \d+ groups still need its vote$/).waitFor()
  await checkLayout(page, 'draining')

  await open('Moves')
  await page.getByRole('row', { name: new RegExp(`Node ${host} Node \\d copying .* of 4\\d.* [KM]iB/s \\d+ (s|min)`) }).waitFor()
  await screenshot(page, 'moves')
  await page.setViewportSize({ width: 380, height: 700 })
  await screenshot(page, 'moves-narrow')
  await page.setViewportSize({ width: 1280, height: 720 })
  await setRate('64MiB', 'at most 64.0 MiB/s')
  await page.getByText('No replica is being moved.').waitFor()

  await open('Nodes and groups')
  await card.getByText(/^Drained; \d+ groups still need its vote$/).waitFor()
  await checkLayout(page, 'drained')
  await card.getByRole('button', { name: 'Remove' }).click()
  await page.getByRole('button', { name: `Remove node ${host}` }).click()
  await acceptEffects(page, 'metadata keeps 2 copies')
  await page.getByText(`Node ${host} is no longer a member.`).waitFor()
  await card.waitFor({ state: 'detached' })
})
