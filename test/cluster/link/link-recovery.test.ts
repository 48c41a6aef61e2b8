// SPDX-License-Identifier: Apache-2.0
// A link after one side was wiped, restored, rolled back or cloned, after a silent cut, and after an outage beyond retention.
import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { describe, type TestContext, test } from 'node:test'
import { Authority, withoutOpenssl } from '../certificates.ts'
import { eventually, until } from '../eventually.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { readStored } from '../transform/transform-fixture.ts'
import { edgeConfig, hubConfig, Installation, SITE, untilLink } from './link-fixture.ts'

async function startPair(context: TestContext, { config = '', settings = [] as string[] } = {}) {
  const hub = await Installation.start(context, `${hubConfig()}\n${config}`, settings)
  const proxy = await FaultProxy.open(context, hub.wsPort)
  const edge = await Installation.start(context, `${edgeConfig(proxy.port)}\n${config}`, settings)
  await Promise.all([hub.connected(), edge.connected()])
  /** Publishes the payload on both sides, and waits until each has the expected messages of the other. */
  const exchange = async (payload: string, atHub: readonly string[], atEdge: readonly string[]): Promise<void> => {
    await Promise.all([edge.publish(['plant/t', payload]), hub.publish(['site7/cmd/t', payload])])
    await eventually(async () => assert.deepEqual(await hub.stored('site7/plant/t'), { 'site7/plant/t': atHub }))
    await eventually(async () => assert.deepEqual(await edge.stored('cmd/t'), { 'cmd/t': atEdge }))
  }
  return { hub, edge, proxy, exchange }
}

/** Resolves when both sides have saved their offsets. */
async function restartBoth(hub: Installation, edge: Installation): Promise<void> {
  await Promise.all([hub, edge].map((side) => untilLink(side.api, ({ outgoing }) => outgoing.backlog === 0)))
  await edge.process.stop()
  await untilLink(hub.api, ({ state }) => state === 'offline')
  await edge.start()
  await Promise.all([hub.connected(), edge.connected()])
}

describe('recovery', { concurrency: 3 }, () => {
  test('a silent cut is detected on both sides', async (context) => {
    const { hub, edge, proxy, exchange } = await startPair(context)
    proxy.inject({ kind: 'hang' })
    await Promise.all([edge.publish(['plant/t', '1']), hub.publish(['site7/cmd/t', '1'])])
    await untilLink(hub.api, ({ state }) => state === 'offline')
    await untilLink(edge.api, ({ state }) => state === 'offline')
    assert.match(await edge.alarm('site_link'), /'cloud' is not connected/)
    proxy.heal()
    proxy.cut()
    await exchange('2', ['1', '2'], ['1', '2'])
  })

  test('a wiped edge gets the retained messages, and its new ones are not taken for duplicates', async (context) => {
    const { hub, edge, exchange } = await startPair(context)
    await hub.publish(['site7/cmd/mode', 'auto', { retain: true }])
    await exchange('1', ['1'], ['1'])
    await exchange('2', ['1', '2'], ['1', '2'])
    await restartBoth(hub, edge)
    await edge.replaceData()
    await edge.connected()
    await exchange('3', ['1', '2', '3'], ['3'])
    assert.deepEqual(await edge.stored('cmd/mode'), { 'cmd/mode': ['auto'] })
  })

  for (const restored of ['hub', 'edge'] as const)
    test(`a restored ${restored} gets again what it has lost, and nothing twice`, async (context) => {
      const pair = await startPair(context)
      await pair.exchange('1', ['1'], ['1'])
      await restartBoth(pair.hub, pair.edge)
      await pair.exchange('2', ['1', '2'], ['1', '2'])
      const restore = await pair[restored].backUp()
      await pair.exchange('3', ['1', '2', '3'], ['1', '2', '3'])
      await restartBoth(pair.hub, pair.edge)
      await restore()
      await pair.exchange('4', ['1', '2', '3', '4'], ['1', '2', '3', '4'])
    })

  test('a hub that is restored from its archive gets again what was not archived, and nothing twice', async (context) => {
    const archive = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${temporaryDirectory(context)}"\n`
    const config = `${archive}[[topic]]\nfilter = "site7/plant/t"\narchive = "cold"\n`
    const hub = await Installation.start(context, `${hubConfig()}\n${config}`, ['engine.stripes=1'])
    const edge = await Installation.start(context, edgeConfig(hub.wsPort), ['engine.stripes=1'])
    const payloads: string[] = []
    const send = async (payload: string): Promise<void> => {
      payloads.push(payload)
      await edge.publish(['plant/unarchived', payload], ['plant/t', payload])
      const expected = { 'site7/plant/unarchived': payloads, 'site7/plant/t': payloads }
      await eventually(async () => assert.deepEqual(await hub.stored('site7/plant/#'), expected))
    }
    await edge.connected()
    await send('1')
    await send('2')
    await restartBoth(hub, edge)
    await eventually(() => hub.api.ask('POST', '/archives/snapshot'))
    await send('3')
    await hub.restoreFromArchive()
    await send('4')
  })

  for (const rolledBack of ['hub', 'edge'] as const)
    test(`nothing is lost when the ${rolledBack}'s disk is rolled back, although it assigns positions again`, async (context) => {
      const pair = await startPair(context)
      const side = pair[rolledBack]
      await pair.exchange('1', ['1'], ['1'])
      await restartBoth(pair.hub, pair.edge)
      const copy = await side.copyDisk()
      await side.start()
      await pair.exchange('2', ['1', '2'], ['1', '2'])
      await restartBoth(pair.hub, pair.edge)
      await side.replaceData(() => cpSync(copy, side.directory, { recursive: true }))
      await pair.exchange('3', ['1', '2', '3'], ['1', '2', '3'])
    })

  test('a clone is refused while the original is connected, and takes over afterwards', async (context) => {
    const { hub, edge, exchange } = await startPair(context)
    const clone = new Installation(context, await freePort(), edge.config, [])
    cpSync(await edge.copyDisk(), clone.directory, { recursive: true })
    await edge.start()
    await exchange('1', ['1'], ['1'])
    await clone.start()
    await clone.publish(['plant/t', 'of the clone'])
    await untilLink(clone.api, ({ problem = '' }) => problem.includes("another edge is connected as the site 'site7'"))
    assert.match(await hub.alarm('site_link'), /a second edge tries to link as the site 'site7'/)
    await exchange('2', ['1', '2'], ['1', '2'])
    await edge.process.kill()
    await eventually(async () => assert.deepEqual(await hub.stored('site7/plant/t'), { 'site7/plant/t': ['1', '2', 'of the clone'] }))
  })

  test('messages that retention removes during an outage are counted on both sides', async (context) => {
    const config = '[[topic]]\nfilter = "site7/cmd/t"\nmodel = "independent"\nmax_age = "2s"\n'
    const { hub, edge, proxy } = await startPair(context, { config, settings: ['engine.retention.check_interval=1s'] })
    proxy.inject({ kind: 'stop' })
    await untilLink(hub.api, ({ state }) => state === 'offline')
    await hub.publish(['site7/cmd/t', '1'], ['site7/cmd/t', '2'], ['site7/cmd/t', '3'])
    await eventually(async () => assert.deepEqual(await hub.stored('site7/cmd/t'), {}))
    proxy.heal()
    await untilLink(hub.api, ({ outgoing }) => outgoing.lost === 3)
    await untilLink(edge.api, ({ incoming }) => incoming.lost === 3)
    for (const side of [hub, edge]) await eventually(async () => assert.match(await side.alarm('site_link'), /retention has removed/))
  })

  test('forgetting a site drops only its own backlog, and it returns without repeating what it had sent', async (context) => {
    const other = { username: 'site8', password: 'secret of site 8' }
    const users = [SITE, other].map(({ username, password }) => ({ user_name: username, password, link: true }))
    const hub = await Installation.start(context, hubConfig(users))
    const edges = await Promise.all([SITE, other].map((site) => Installation.start(context, edgeConfig(hub.wsPort, site))))
    const [retired, kept] = edges as [Installation, Installation]
    await Promise.all(edges.map((edge) => edge.connected()))
    await retired.publish(['plant/t', 'before'])
    await eventually(async () => assert.deepEqual(await hub.stored('site7/plant/t'), { 'site7/plant/t': ['before'] }))
    await untilLink(retired.api, ({ outgoing }) => outgoing.backlog === 0)
    await Promise.all(edges.map((edge) => edge.process.stop()))
    await hub.publish(['site7/cmd/t', 'missed'])

    await hub.api.ask('DELETE', `/links/sites/${SITE.username}`)
    await Promise.all(edges.map((edge) => edge.start()))
    await Promise.all([SITE, other].map(({ username }) => hub.connected(username)))
    await Promise.all([retired.publish(['plant/t', 'after']), hub.publish(['site7/cmd/t', 'new'])])
    await eventually(async () => assert.deepEqual(await kept.stored('cmd/t'), { 'cmd/t': ['missed', 'new'] }))
    await eventually(async () => assert.deepEqual(await retired.stored('cmd/t'), { 'cmd/t': ['new'] }))
    await eventually(async () => assert.deepEqual(await hub.stored('site7/plant/t'), { 'site7/plant/t': ['before', 'after'] }))
  })

  test('a message keeps its remaining lifetime when the clocks of the two sides are a day apart', async (context) => {
    const DAY_MS = 86_400_000
    const hub = await Installation.start(context, hubConfig())
    const edge = await Installation.start(context, edgeConfig(hub.wsPort))
    edge.clockOffsetMs = -DAY_MS
    await edge.replaceData()
    await edge.connected()
    const options = { properties: { messageExpiryInterval: 3600 } }
    await Promise.all([edge.publish(['plant/t', 'up', options]), hub.publish(['site7/cmd/t', 'down', options])])
    for (const [side, topic] of [[hub, 'site7/plant/t'] as const, [edge, 'cmd/t'] as const]) {
      const { expiresAt = '' } = await until(async () => (await readStored(side.api, topic))[0])
      const leftMinutes = (Date.parse(expiresAt) - Date.now() - side.clockOffsetMs) / 60_000
      assert.ok(leftMinutes > 50 && leftMinutes < 61, `${topic} expires in ${leftMinutes} minutes`)
    }
  })

  test('an edge logs in by its certificate, and distrusts an unknown hub', { skip: withoutOpenssl }, async (context) => {
    const authority = new Authority(temporaryDirectory(context))
    const [server, client, port] = [authority.issue('hub'), authority.issue('site7'), await freePort()]
    const tls = [`cert=${server.cert}`, `key=${server.key}`, `ca=${authority.cert}`, 'verify_client=required', 'identity=cn']
    const hub = await Installation.start(context, hubConfig(), [`mqtt.wss_port=${port}`, ...tls.map((setting) => `tls.${setting}`)])
    const [ca, client_cert, client_key] = [authority.cert, client.cert, client.key].map((file) => readFileSync(file, 'utf8'))
    const settings = { url: `wss://localhost:${port}/link`, username: undefined, password: undefined, client_cert, client_key }
    const edge = await Installation.start(context, edgeConfig(port, settings))
    await untilLink(edge.api, ({ state, problem = '' }) => state === 'blocked' && problem.includes('certificate'))
    await edge.publish(['plant/t', '1'])
    await edge.process.reload(edgeConfig(port, { ...settings, ca }))
    await eventually(async () => assert.deepEqual(await hub.stored('site7/plant/t'), { 'site7/plant/t': ['1'] }))
  })
})
