// SPDX-License-Identifier: Apache-2.0
// What a tenant's grants and `archived_bytes` allow and refuse, and what the tenant learns about the archives.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { renameSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { directoryArchive, numbered, pathsIn, Site } from '../backups/site.ts'
import { eventually, until } from '../eventually.ts'
import { AMQP, type Client, KAFKA, MQTT, ROCKETMQ } from '../rules/drivers.ts'
import { temporaryDirectory } from '../server-process.ts'
import { readStored } from '../transform/transform-fixture.ts'
import { TenantFixture } from './tenant-fixture.ts'

const ARCHIVED = { filter: 'plant', archive: 'lake', keep_local: '1s' }
const externalOf = (filter: string) => ({ filter, archive: 'lake', storage: 'external' })
/** Each publishes to an external topic of its own name. */
const REFUSALS = [
  [MQTT, /reason 151/],
  [KAFKA, /error 44/],
  [AMQP, /nack/],
  [ROCKETMQ, /archived_bytes is reached|not granted/],
] as const

const noise = (label: string, bytes: number): string =>
  createHash('shake128', { outputLength: bytes }).update(label).digest('base64url').slice(0, bytes)

const hasSnapshots = (archive: string): boolean => pathsIn(archive).some((name) => name.includes('/snapshots/'))

interface Usage {
  readonly quotas: readonly { readonly name: string; readonly used: number; readonly refusals: number }[]
  readonly alarms: readonly { readonly message: string }[]
}

for (const nodes of [1, 3])
  test(`grants and the quota on ${nodes} node${nodes > 1 ? 's' : ''}`, { timeout: 600_000 }, async (context) => {
    const [parent, other] = [temporaryDirectory(context), temporaryDirectory(context)]
    const lake = `${parent}/secret-path`
    renameSync(temporaryDirectory(context), lake)
    const archive = [
      { ...directoryArchive('lake', lake), pack_age: '1s', max_age: '30d', snapshot_interval: '1h' },
      { ...directoryArchive('of-beta', other), max_age: '9d' },
    ]
    const settings = ['engine.retention.check_interval=1s', 'engine.archive_cache_bytes=0']
    const fixture = await TenantFixture.start(context, { nodes, settings, config: { archive } })
    const [operator, acme] = [fixture.at().api, fixture.at(1, 'acme').api]
    const text = async (reply: Promise<unknown>): Promise<string> => JSON.stringify(await reply)
    const update = (changes: object, query = '') => operator.ask('PATCH', `/tenants/acme${query}`, { settings: changes })
    const setTopic = (table: { readonly filter: string }) => acme.ask('PUT', `/topic-settings/${table.filter}`, { settings: table })
    const usage = async () => (await operator.ask('GET', '/tenants/acme/usage')) as Usage
    const archivedUse = async () => (await usage()).quotas.find(({ name }) => name === 'archived_bytes') ?? assert.fail('it is listed')
    const read = async (topic: string) => (await readStored(acme, topic)).map(({ payload }) => payload)
    const untilEvicted = () => eventually(async () => assert.doesNotMatch(await text(acme.ask('GET', '/topics')), /"plant"/))
    await fixture.setTenant('acme')
    const login = await fixture.createUser('acme', 'ann')

    await context.test('only a configured archive can be granted, and only a granted one named', async () => {
      await assert.rejects(setTopic(ARCHIVED), /granted to the tenant, which has none/)
      await assert.rejects(update({ archives: ['lake', 'pond'] }), /no \[\[archive]] table is named 'pond'/)
      assert.match(await text(update({ archived_bytes: '1MiB' }, '?dryRun=true')), /archived_bytes has no effect/)
      assert.match(
        await text(update({ archives: ['lake'], archived_bytes: '1MiB' })),
        /may write to the archives lake.*can then fill the disks/,
      )
      assert.match(await text(acme.ask('GET', '/changes')), /"data":\[]/)
      for (const name of ['of-beta', 'pond'])
        await assert.rejects(setTopic({ ...ARCHIVED, archive: name } as typeof ARCHIVED), /which has \\"lake\\"/)
      for (const table of [ARCHIVED, ...REFUSALS.map(([{ name }]) => externalOf(name))]) await eventually(() => setTopic(table))
      const explained = await text(acme.ask('GET', '/topics/plant/explain'))
      assert.match(explained, /"age","value":"30d".*"archived size of the tenant","value":"1MiB"/)
      assert.doesNotMatch(explained + (await text(acme.ask('GET', '/topics/other/explain'))), /of-beta|secret-path/)
    })

    await KAFKA.createTopic(fixture.at(1, 'acme'), KAFKA.name)
    const clients = await Promise.all(REFUSALS.map(([driver]) => eventually(() => fixture.connect<Client>(driver, login, nodes))))
    const [mqtt] = clients as [Client]
    const stored: Record<string, string[]> = {}
    const publish = async (client: Client, topic: string, value: string): Promise<void> => {
      await client.publish(topic, value)
      stored[topic] = [...(stored[topic] ?? []), value]
    }
    const assertAccepted = async (value: string): Promise<void> => {
      for (const [at, [{ name }]] of REFUSALS.entries()) await eventually(() => publish(clients[at] as Client, name, value))
    }
    const assertRefused = async (): Promise<void> => {
      for (const [at, [{ name }, refusal]] of REFUSALS.entries())
        await eventually(() => assert.rejects(publish(clients[at] as Client, name, 'refused, unless the broker is behind'), refusal))
    }
    const assertStored = async (): Promise<void> => {
      for (const [topic, values] of Object.entries(stored)) assert.deepEqual(await eventually(() => read(topic)), values)
    }
    await assertAccepted('first')

    await context.test('at the quota, packing stops and every protocol is refused external messages', async () => {
      for (let at = 0; at < 40; at++) await publish(mqtt, 'plant', noise(`filler ${at}`, 40_000))
      await eventually(async () => assert.ok((await archivedUse()).used >= 1 << 20))
      await assertRefused()
      const http = fixture.at(nodes, 'acme').api.ask('POST', '/publish', { topic: MQTT.name, payload: 'refused', qos: 1 })
      await assert.rejects(http, /archived_bytes is reached/)
      await publish(mqtt, 'plant', 'held')
      await eventually(() => operator.ask('POST', '/archives/snapshot'))
      assert.match(await text(acme.ask('GET', '/topics')), /"plant"/)
      await eventually(async () => assert.ok((await archivedUse()).refusals > 0))
      await assertStored()
      await update({ archived_bytes: '1GiB' })
      await assertAccepted('second')
      await untilEvicted()
    })

    await context.test('a revoked grant stops writes, and neither reads nor expiry', async () => {
      assert.match(await text(update({ archives: [] })), /may only read the archives lake/)
      await assertRefused()
      await publish(mqtt, 'plant', 'held again')
      await eventually(async () => assert.match(JSON.stringify((await usage()).alarms), /'lake' is no longer granted/))
      assert.match(await text(acme.ask('GET', '/topics/plant/explain')), /"age","value":"30d".*'lake' is not granted/)
      await assertStored()
      await update({ archives: ['lake'] })
      await assertAccepted('third')
      await untilEvicted()
    })

    await context.test("while the store is gone, the tenant's errors do not say where it is", async () => {
      await publish(mqtt, 'plant', 'never cached')
      await untilEvicted()
      renameSync(lake, `${parent}/moved`)
      const errorOf = (call: Promise<unknown>) => call.then(() => assert.fail('the store has answered'), String)
      const seen = [await errorOf(read('plant'))]
      await until(async () => {
        seen.push(await errorOf((clients.at(-1) as Client).publish(ROCKETMQ.name, 'refused')))
        return seen.at(-1)?.includes('accept no messages now; an operator of the cluster can see why')
      })
      assert.doesNotMatch(JSON.stringify([seen, await usage()]), /secret-path|tenants\/1/)
      assert.match(await text(operator.ask('GET', '/archives')), /secret-path/)
      renameSync(`${parent}/moved`, lake)
      await assertAccepted('fourth')
      await assertStored()
    })
  })

test("a tenant's archived and external topics", { timeout: 600_000 }, async (context) => {
  const [lake, vault, scratch] = [temporaryDirectory(context), temporaryDirectory(context), temporaryDirectory(context)]
  const archive = [directoryArchive('lake', lake), directoryArchive('vault', vault)]
  const config = stringify({ archive, backup: { archive: 'vault', interval: '1h' } })
  const [PACKED, UNPACKED] = [numbered('packed'), numbered('unpacked')]
  const ALL = [...PACKED, ...UNPACKED]
  const site = await Site.start(context, config)
  const topicsIn = async (one: Site) => [await one.stored('plant', 'acme'), await one.stored('logs', 'acme')]
  await site.createTenant('acme')
  await site.ctl('tenants', 'update', 'acme', 'archives=["lake"]')
  for (const settings of [ARCHIVED, externalOf('logs')])
    await site.api.ask('PUT', `/topic-settings/${settings.filter}?tenant=acme`, { settings })
  for (const topic of ['plant', 'logs']) await site.publish(topic, PACKED, 'acme')
  await site.pack()
  await eventually(async () => assert.deepEqual(await site.list('/topics?tenant=acme'), []))
  for (const topic of ['plant', 'logs']) await site.publish(topic, UNPACKED, 'acme')
  await site.ctl('backup', `${scratch}/backup`)

  await context.test('are restored from the archives alone, as far as they were packed, by a snapshot outside their own', async (step) => {
    assert.deepEqual([hasSnapshots(lake), hasSnapshots(vault)], [false, true])
    const copy = await Site.plan(step, config)
    await copy.restore('ctl', 'archive', 'restore', '--trial')
    await copy.start()
    assert.deepEqual(await topicsIn(copy), [PACKED, PACKED])
  })

  await context.test('are restored from a backup file whose intake objects have become packs', async (step) => {
    await site.ctl('tenants', 'suspend', 'acme')
    await site.process.kill()
    await site.start()
    await site.pack()
    await site.ctl('tenants', 'resume', 'acme')
    await site.writePoint()
    const copy = await Site.plan(step, config)
    const intakeObjects = pathsIn(lake).filter((name) => name.startsWith('intake/'))
    for (const name of intakeObjects) rmSync(`${lake}/${name}`, { force: true })
    await copy.restore('restore', `${scratch}/backup`, '--trial')
    await copy.start()
    assert.deepEqual(await topicsIn(copy), [ALL, ALL])
  })

  await context.test('are rescued after their deletion', async () => {
    await site.writePoint()
    for (const topic of ['plant', 'logs']) await site.ctl('topics', 'delete', topic, '--tenant', 'acme')
    assert.deepEqual(await topicsIn(site), [[], []])
    for (const topic of ['plant', 'logs']) await site.ctl('backups', 'rescue', '--topic', topic, '--tenant', 'acme')
    assert.deepEqual([await site.stored('$rescued/plant', 'acme'), await site.stored('$rescued/logs', 'acme')], [ALL, ALL])
  })
})

test("an archive that becomes a tenant's own gets no more snapshots, and loses the earlier ones to another archive", async (context) => {
  const [lake, spare, vault] = [temporaryDirectory(context), temporaryDirectory(context), temporaryDirectory(context)]
  const ofTenants = [{ ...directoryArchive('lake', lake), pack_age: '1s' }, directoryArchive('spare', spare)]
  const site = await Site.start(context, stringify({ archive: ofTenants.slice(0, 1) }))
  await site.pack()
  await site.createTenant('acme')
  await site.ctl('tenants', 'update', 'acme', 'archives=["lake"]')
  await site.api.ask('PUT', '/topic-settings/plant?tenant=acme', { settings: ARCHIVED })
  await site.publish('plant', numbered('packed'), 'acme')

  await eventually(async () => assert.match(await site.warnings(), /no archive gets snapshots/))
  await assert.rejects(site.ctl('archive', 'snapshot'), /no archive gets snapshots.*set snapshot_interval/)
  assert.ok(hasSnapshots(lake))

  await site.process.stop()
  site.config = stringify({ archive: [...ofTenants, { ...directoryArchive('vault', vault), snapshot_interval: '1h' }] })
  await site.start()
  await until(() => hasSnapshots(vault) && !hasSnapshots(lake))
  await site.pack()
  assert.deepEqual([lake, spare].map(hasSnapshots), [false, false])
  assert.doesNotMatch(await site.warnings(), /snapshots/)
})
