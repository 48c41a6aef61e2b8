// SPDX-License-Identifier: Apache-2.0
// Operating sites: proxies, logins, the edge's time, dead letters, retained messages after a long outage, and silent sites.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { describe, type TestContext, test } from 'node:test'
import kafkajs from 'kafkajs'
import { stringify } from 'smol-toml'
import { Authority, withoutOpenssl } from '../certificates.ts'
import { eventually, until } from '../eventually.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { addSchema, readStored } from '../transform/transform-fixture.ts'
import { edgeConfig, hubConfig, Installation, linkTo, untilLink } from './link-fixture.ts'

const STATE = '$SYS/broker/connection/site:site7/state'
const RETAIN = { retain: true }
const HOUR_MS = 3_600_000

async function listen(context: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => void server.close())
  return (server.address() as AddressInfo).port
}

async function startPair(context: TestContext, config = '', settings: readonly string[] = [], edgeSettings: readonly string[] = []) {
  const hub = await Installation.start(context, `${hubConfig()}\n${config}`, settings)
  const edge = await Installation.start(context, edgeConfig(hub.wsPort), edgeSettings)
  await Promise.all([hub.connected(), edge.connected()])
  return { hub, edge }
}

const arrives = (side: Installation, topic: string, payloads: readonly string[]) =>
  eventually(async () => assert.deepEqual((await side.stored(topic))[topic] ?? [], payloads))

describe('sites', { concurrency: 3 }, () => {
  test('a killed hub corrects the state topic, and raises an alarm until the site returns', async (context) => {
    const { hub, edge } = await startPair(context)
    await arrives(hub, STATE, ['1'])
    await hub.api.set('watch', { type: 'republish', filter: '$SYS/broker/connection/+/state', topic: 'presence' })
    await hub.process.kill()
    await edge.process.kill()
    hub.clockOffsetMs = 60_000
    await hub.start()
    await arrives(hub, STATE, ['1', '0'])
    assert.match(await hub.alarm('site_silent'), /'site7' has been silent/)
    const metrics = async () => (await fetch(`http://127.0.0.1:${hub.process.httpPort}/metrics`)).text()
    assert.match(await metrics(), /^robustmq_sites_silent\S* 1$/m)
    await edge.start()
    await eventually(async () => assert.match(await metrics(), /alarm="site_silent"\S* 0$/m))
    await edge.process.stop()
    await arrives(hub, 'presence', ['0', '1', '0'])
  })

  test('a link passes a proxy with TLS, and obeys the authenticators of its listener', { skip: withoutOpenssl }, async (context) => {
    const authority = new Authority(temporaryDirectory(context))
    const { cert, key } = authority.issue('hub')
    const [securePort, scramPort, closedPort] = [await freePort(), await freePort(), await freePort()]
    const listener = [
      { name: 'secure', transport: 'wss', bind: '127.0.0.1', port: securePort, cert, key },
      { name: 'scram', transport: 'ws', bind: '127.0.0.1', port: scramPort, authenticators: ['scram'] },
    ]
    const hub = await Installation.start(context, `${hubConfig()}\n${stringify({ listener })}`)
    const edge = await Installation.start(context, '')
    const targets = new Set<string | undefined>()
    const server = createServer().on('connect', ({ url, headers }, socket) => {
      targets.add(url)
      if (headers['proxy-authorization'] !== `Basic ${btoa('plant:p@ss/word')}`) return void socket.end('HTTP/1.1 407 Login\r\n\r\n')
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      pipeline(socket, connect(securePort, '127.0.0.1'), socket, () => {})
    })
    const address = `127.0.0.1:${await listen(context, server)}`
    const [url, proxy] = [`wss://localhost:${closedPort}/link`, `http://plant:p%40ss%2Fword@${address}`]
    const setLink = (settings: object) => edge.api.set('cloud', { type: 'link', ...linkTo(scramPort, settings) })
    for (const [settings, reason] of [
      [{}, /exclude passwords/],
      [{ url, proxy: `http://${address}` }, /HTTP 407/],
      [{ url, proxy }, /certificate/],
    ] as const) {
      await setLink(settings)
      await untilLink(edge.api, ({ problem = '' }) => reason.test(problem))
    }
    await setLink({ url, proxy, ca: readFileSync(authority.cert, 'utf8') })
    await edge.publish(['plant/t', 'tunnelled'])
    await arrives(hub, 'site7/plant/t', ['tunnelled'])
    assert.deepEqual([...targets], [`localhost:${closedPort}`])
    assert.doesNotMatch(JSON.stringify(await edge.api.ask('GET', '/connectors/cloud')), /p%40ss/)

    await hub.process.stop()
    hub.config = hub.config.replace('[security]', '[security]\nlink_authenticators = "any"')
    await hub.start()
    await setLink({})
    await edge.publish(['plant/t', 'direct'])
    await arrives(hub, 'site7/plant/t', ['tunnelled', 'direct'])
  })

  test("the edge's time reaches rules, sinks and Kafka consumers", async (context) => {
    const kafkaPort = await freePort()
    const view = stringify({ kafka: { topic: [{ name: 'plant', filter: 'site7/plant/#' }] } })
    const hub = await Installation.start(context, `${hubConfig()}\n${view}`, [`kafka.port=${kafkaPort}`])
    const edge = new Installation(context, await freePort(), edgeConfig(hub.wsPort), [])
    edge.clockOffsetMs = -HOUR_MS
    await edge.start()
    let body: string | undefined
    const sink = createServer((request, response) => {
      void text(request).then((received) => {
        body = received
        response.end()
      })
    })
    await hub.api.set('sink', { type: 'http', filter: 'site7/plant/#', url: `http://127.0.0.1:${await listen(context, sink)}` })
    await hub.api.set('rule', { type: 'republish', filter: 'site7/plant/#', topic: 'at', payload: `at \${properties.robustmq-time}` })
    await edge.connected()
    await edge.publish(['plant/t', '1'])

    const stored = await until(async () => (await readStored(hub.api, 'site7/plant/t'))[0])
    const time = new Map(stored.properties?.userProperties).get('robustmq-time') ?? ''
    assert.equal(Math.round((Date.now() - Date.parse(time)) / HOUR_MS), 1)
    await arrives(hub, 'at', [`at ${time}`])
    assert.ok((await until(() => body)).includes(JSON.stringify(['robustmq-time', time])))
    const consumer = new kafkajs.Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: 0 }).consumer({
      groupId: 'g',
      maxWaitTimeInMs: 100,
    })
    const headers: string[] = []
    try {
      await consumer.subscribe({ topic: 'plant', fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => void headers.push(String(message.headers?.['robustmq-time'])) })
      assert.equal(await until(() => headers[0]), time)
    } finally {
      await consumer.disconnect()
    }
  })

  test('retained messages that outlive their records arrive once, and ahead of the rest of their topics', async (context) => {
    const topic = [{ filter: 'site7/cmd/brief/#', max_age: '4s' }]
    const { hub, edge } = await startPair(context, stringify({ topic }), ['engine.retention.check_interval=1s'])
    await hub.publish(['site7/cmd/brief/sent', 'old', RETAIN])
    await arrives(edge, 'cmd/brief/sent', ['old'])
    await edge.process.stop()
    const names = Array.from({ length: 100 }, (_, at) => [`cmd/kept/${at}`, `cmd/brief/${at}`]).flat()
    await hub.publish(...names.map((name) => [`site7/${name}`, 'new', RETAIN] as const))
    await eventually(async () => assert.deepEqual(await hub.stored('site7/cmd/brief/#'), {}))
    await edge.start()
    await hub.connected()
    await hub.publish(['site7/cmd/brief/0', 'later'])
    const expected = {
      ...Object.fromEntries(names.map((name) => [name, ['new']])),
      'cmd/brief/sent': ['old'],
      'cmd/brief/0': ['new', 'later'],
    }
    await eventually(async () => assert.deepEqual(await edge.stored('cmd/#'), expected))
  })

  test("the hub lists and replays a site's dead letters", async (context) => {
    const { hub, edge } = await startPair(context)
    const letters = async () =>
      ((await hub.api.ask('GET', '/links/sites/site7/dead-letters')) as { data: { id: string; reason: string }[] }).data
    const replay = (site = 'site7') => hub.api.ask('POST', `/links/sites/${site}/replay`, {})
    await addSchema(edge.api, 'number', 'json', { type: 'number' })
    await edge.api.ask('PUT', '/topic-settings/checked', { settings: { filter: 'cmd/t', schema: 'number' } })
    await hub.publish(['site7/cmd/t', 'text'], ['site7/cmd/t', 'more'])
    const { id, reason } = await until(async () => (await letters())[1])
    assert.match(reason, /schema 'number'/)
    assert.ok((await hub.ctl('links', 'dead-letters', 'site7')).includes(id))
    await edge.api.ask('DELETE', '/topic-settings/checked')
    assert.deepEqual(JSON.parse(await hub.ctl('links', 'redrive', 'site7', id, '--output', 'json')), { count: 1 })
    await arrives(edge, 'cmd/t', ['text'])
    await until(async () => (await letters()).length === 1)
    await hub.ctl('links', 'redrive', 'site7')
    await arrives(edge, 'cmd/t', ['text', 'more'])
    await eventually(async () => assert.deepEqual(await letters(), []))
    await edge.process.stop()
    await untilLink(hub.api, ({ state }) => state === 'offline')
    await assert.rejects(replay(), /is offline/)
    await assert.rejects(replay('other'), /there is no site/)
  })

  test('a link passes an https proxy only if it trusts the certificate', { skip: withoutOpenssl }, async (context) => {
    const authority = new Authority(temporaryDirectory(context))
    const { cert, key } = authority.issue('proxy')
    const hub = await Installation.start(context, hubConfig())
    const server = createSecureServer({ cert: readFileSync(cert), key: readFileSync(key) }).on('connect', (_, socket) => {
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      pipeline(socket, connect(hub.wsPort, '127.0.0.1'), socket, () => {})
    })
    const edge = await Installation.start(context, edgeConfig(hub.wsPort, { proxy: `https://localhost:${await listen(context, server)}` }))
    await untilLink(edge.api, ({ problem = '' }) => /the proxy .*certificate/.test(problem))
    await edge.publish(['plant/t', 'tunnelled'])
    await edge.process.stop()
    edge.environment = { NODE_EXTRA_CA_CERTS: authority.cert }
    await edge.start()
    await arrives(hub, 'site7/plant/t', ['tunnelled'])
  })

  test('of two retained messages that cross in an outage, both sides keep the newer one', async (context) => {
    const routes = [{ filter: 'both/#' }]
    const hub = await Installation.start(context, hubConfig())
    const edge = await Installation.start(context, edgeConfig(hub.wsPort, { up: routes, down: routes }))
    const duringOutage = async (...writes: readonly (readonly [Installation, string])[]): Promise<void> => {
      for (const { api } of [hub, edge]) await untilLink(api, ({ state, outgoing }) => state === 'connected' && outgoing.backlog === 0)
      await edge.api.ask('POST', '/connectors/cloud/pause')
      await untilLink(hub.api, ({ state }) => state === 'offline')
      for (const [side, topic] of writes) await side.publish([topic, side === hub ? 'hub' : 'edge', RETAIN])
      await edge.api.ask('POST', '/connectors/cloud/resume')
    }
    const agreeOn = (topic: string, count: number, value: string) =>
      eventually(async () => {
        for (const { api } of [hub, edge]) {
          const stored = await readStored(api, topic)
          assert.deepEqual([stored.length, stored.findLast(({ retain }) => retain)?.payload], [count, value])
        }
      })
    await duringOutage([hub, 'both/a'], [edge, 'both/a'])
    await agreeOn('both/a', 2, 'edge')
    await duringOutage([edge, 'both/b'], [hub, 'both/b'])
    await agreeOn('both/b', 2, 'hub')
    assert.match(hub.process.stderr, /both sides of a link changed a retained message/)

    // A write by one side is no conflict, even if its clock is behind.
    await edge.process.stop()
    edge.clockOffsetMs = -HOUR_MS
    await edge.start()
    await duringOutage([edge, 'both/b'])
    await agreeOn('both/b', 3, 'edge')
  })
})
