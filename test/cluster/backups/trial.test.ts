// SPDX-License-Identifier: Apache-2.0
// A trial copy, however it was restored, serves the original's messages and touches nothing outside itself until the trial ends.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually, until } from '../eventually.ts'
import { linkTo, SITE } from '../link/link-fixture.ts'
import { RELEASE_0_3_0 } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { temporaryDirectory } from '../server-process.ts'
import { directoryArchive, fingerprintOf, numbered, pathsIn, Site } from './site.ts'

const OPTIONS = { timeout: 600_000 }
const TENANTS = ['default', 'acme']
const [PACKED, UNPACKED, LATER] = [numbered('packed'), numbered('unpacked'), numbered('later')]
const HOUR_MS = 3_600_000

interface Status {
  readonly name: string
  readonly state: string
  readonly lastError?: { readonly message: string }
}

/** Stands for another system. It counts connections, and closes them. */
async function startPeer(context: TestContext) {
  const peer = { port: 0, connections: 0 }
  const server = createServer((socket) => {
    peer.connections++
    socket.destroy()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => void server.close())
  peer.port = (server.address() as AddressInfo).port
  return peer
}

const connectorsTo = (port: number): Readonly<Record<string, object>> => ({
  bridge: { type: 'mqtt-bridge', url: `mqtt://127.0.0.1:${port}`, topics: ['shared/# both 1'] },
  kafka: { type: 'kafka-source', brokers: `127.0.0.1:${port}`, filter: 'commands' },
  link: { type: 'link', ...linkTo(port) },
  sink: { type: 'http', url: `http://127.0.0.1:${port}/`, filter: 'cold/#', start: 'earliest' },
  source: { type: 'mqtt-source', url: `mqtt://127.0.0.1:${port}`, filter: 'remote/#' },
})

test('a trial copy', OPTIONS, async (context) => {
  const [lake, vault] = [temporaryDirectory(context), temporaryDirectory(context)]
  const file = `${temporaryDirectory(context)}/node.backup`
  const configOf = (backup: object, topics: readonly object[] = []): string =>
    stringify({
      archive: [directoryArchive('lake', lake), directoryArchive('vault', vault)],
      backup: { archive: 'vault', ...backup },
      topic: [
        { filter: 'cold/#', archive: 'lake', keep_local: '1s' },
        { filter: 'events', storage: 'external', archive: 'lake' },
        { filter: 'logs/#', storage: 'external', archive: 'lake' },
        ...topics,
      ],
    })
  const copyConfig = configOf({ interval: '1s' }, [{ filter: 'brief/#', max_age: '1h' }])
  const peer = await startPeer(context)
  const original = await Site.start(context, configOf({ interval: '1d' }))
  const writeExternal = async (payloads: readonly string[]): Promise<void> => {
    await original.publish('logs/a', payloads)
    await original.produce('events', payloads)
  }
  const assertMessages = async (copy: Site, external: readonly string[]): Promise<void> => {
    assert.deepEqual(await copy.stored('cold/a'), PACKED)
    assert.deepEqual([await copy.stored('logs/a'), await copy.consume('events')], [external, external])
  }
  await original.createTenant('acme')
  await original.api.ask('POST', '/users', { ...SITE, link: true, allowAnonymous: true })
  await original.api.ask('POST', '/kafka/topics', { name: 'events', partitions: 1 })
  for (const topic of ['cold/a', 'brief/a']) await original.publish(topic, PACKED)
  await writeExternal(PACKED)
  await original.pack()
  await writeExternal(UNPACKED)
  for (const tenant of TENANTS)
    for (const [name, settings] of Object.entries(connectorsTo(peer.port))) await original.setConnector(name, settings, tenant)
  await original.writePoint()
  await original.ctl('backup', file)
  const [ofPoint, ofFile, ofArchive] = [
    await Site.plan(context, copyConfig),
    await Site.plan(context, copyConfig),
    await Site.plan(context, copyConfig),
  ]
  assert.match(await ofPoint.restore('restore', '--archive', 'vault', '--trial'), /trial copy.*If that cluster still runs/s)
  assert.match(await ofFile.restore('restore', file, '--trial'), /trial copy/)

  await context.test('reads packs and intake objects in place, and says that their owner still runs', async () => {
    await ofPoint.start()
    await assertMessages(ofPoint, [...PACKED, ...UNPACKED])
    await eventually(async () => assert.match(await ofPoint.warnings(), /archive 'lake' that belong to robustmq-\w+.* still runs/))
    await ofPoint.process.stop()
  })

  await writeExternal(LATER)
  await original.pack()
  await original.process.reload(configOf({ interval: '1s', keep: '1s' }))
  await eventually(() => original.api.ask('POST', '/changes/backup-keep/confirm'))
  await eventually(() => assert.deepEqual(pathsIn(`${lake}/intake`), []))
  await original.writePoint()
  await original.process.stop()
  const stores = () => [fingerprintOf(lake), fingerprintOf(vault)]
  const before = stores()
  const report = await ofArchive.restore('ctl', 'archive', 'restore', '--trial')
  assert.match(report, /trial copy/)
  assert.match(report, /a newer recovery point of .*: robustmq restore CONFIG --archive vault --point \S+/)
  peer.connections = 0

  const copies = [
    ['a recovery point', ofPoint, [...PACKED, ...UNPACKED], PACKED],
    ['a backup file', ofFile, [...PACKED, ...UNPACKED], PACKED],
    ['an archive', ofArchive, [...PACKED, ...UNPACKED, ...LATER], []],
  ] as const
  for (const [input, copy, external, brief] of copies)
    await context.test(`of ${input} has the payloads that were packed since, and stays passive through a restart`, async () => {
      for (const clockOffsetMs of [0, 2 * HOUR_MS]) {
        await copy.start({ clockOffsetMs })
        await assertMessages(copy, external)
        await copy.publish('cold/new', ['written on trial'])
        // The alarm is raised by a periodic check, so the periodic work has had its turn too.
        await until(async () => (await copy.list<Status>('/alarms')).some(({ name }) => name === 'trial'))
        assert.match(await copy.ctl('trial', 'show', '-o', 'json'), /"isTrial": ?true/)
        assert.match(await copy.warnings(), /trial copy/)
        assert.doesNotMatch(await copy.warnings(), /still runs|jumped/)
        await assert.rejects(copy.api.ask('POST', '/backups/points'), /a trial copy writes no backups/)
        await assert.rejects(copy.ctl('archive', 'snapshot'), /trial copy/)
        await assert.rejects(copy.ctl('publish', 'logs/a', 'refused', '--qos', '1'))
        for (const tenant of TENANTS) {
          const connectors = await copy.list<Status>(`/connectors?tenant=${tenant}`)
          assert.deepEqual(
            connectors.map(({ name, state, lastError }) => [name, state, lastError?.message.includes('trial copy')]),
            Object.keys(connectorsTo(0)).map((name) => [name, 'blocked', true]),
          )
        }
        assert.deepEqual(await copy.stored('brief/a'), brief)
        await copy.process.stop()
        assert.equal(peer.connections, 0)
        assert.deepEqual(stores(), before)
      }
    })

  await context.test('refuses the links of edges, and becomes ordinary when the trial ends', async (step) => {
    const copy = ofFile
    await copy.start({ clockOffsetMs: 2 * HOUR_MS })
    const edge = await Site.start(step, stringify({ link: [{ name: 'cloud', ...linkTo(copy.ports.ws) }] }))
    await edge.publish('plant/a', ['from the edge'])
    await eventually(async () => assert.match(JSON.stringify(await edge.list('/links')), /trial copy/))
    assert.match(await copy.ctl('trial', 'promote', '--dry-run'), /expires.*connectors, bridges and links start/s)
    await copy.ctl('trial', 'promote', '--yes')
    await copy.ctl('config', 'set', 'meta.clock_jump_hold=0s')
    await until(() => peer.connections > 0)
    for (const tenant of TENANTS)
      await eventually(async () => assert.doesNotMatch(JSON.stringify(await copy.list(`/connectors?tenant=${tenant}`)), /trial copy/))
    await eventually(async () => assert.deepEqual([await copy.stored('brief/a'), await copy.stored('site7/#')], [[], ['from the edge']]))
    await eventually(() => copy.ctl('publish', 'logs/a', 'new', '--qos', '1'))
    await copy.pack()
    await copy.writePoint()
    await copy.process.stop()
    await copy.start({ clockOffsetMs: 2 * HOUR_MS })
    assert.deepEqual(await copy.stored('logs/a'), [...PACKED, ...UNPACKED, 'new'])
    await assert.rejects(copy.ctl('trial', 'promote', '--yes'), /no trial copy/)
    await copy.process.stop()
    const after = new Set(stores().flat())
    assert.deepEqual(
      before.flat().filter((object) => !after.has(object)),
      [],
    )
  })
})

test('release 0.3.0 refuses a trial copy of its own backup, whose connectors it would run', OPTIONS, async (context) => {
  const released = buildReleased(RELEASE_0_3_0)
  const file = `${temporaryDirectory(context)}/node.backup`
  const original = await Site.start(context, '', released)
  await original.publish('plant/a', PACKED)
  await original.ctl('backup', file)
  await original.process.stop()
  const trial = await Site.plan(context)
  await trial.restore('restore', file, '--trial')
  for (const when of ['before its first start', 'afterwards']) {
    await assert.rejects(trial.start(released), /newer/, when)
    await trial.start()
    assert.deepEqual(await trial.stored('plant/a'), PACKED)
    await trial.process.stop()
  }
})
