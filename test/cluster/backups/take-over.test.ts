// SPDX-License-Identifier: Apache-2.0
// After `restore --take-over`, sources and bridges resume the original's sessions and consumer groups. A plain restore pauses them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { directoryArchive, fingerprintOf, numbered, Site } from './site.ts'

const TENANTS = ['default', 'acme']

test('a restore', { timeout: 600_000 }, async (context) => {
  const vault = temporaryDirectory(context)
  const connector = [
    { name: 'of-file', type: 'file', filter: 'source/#', file: 'out' },
    { name: 'local', type: 'republish', filter: 'in/#', topic: 'out' },
  ]
  const config = stringify({ archive: [directoryArchive('vault', vault)], backup: { archive: 'vault' }, connector })
  const file = `${temporaryDirectory(context)}/node.backup`
  const [remote, original] = [await Site.start(context), await Site.start(context, config)]
  const sent: string[] = []
  const send = async (label: string): Promise<void> => {
    const payloads = numbered(label)
    for (const topic of ['source/a', 'bridge/a']) await remote.publish(topic, payloads)
    await remote.produce('commands', payloads)
    sent.push(...payloads)
  }
  const assertReceived = (site: Site): Promise<void> =>
    eventually(async () => {
      for (const tenant of TENANTS)
        for (const topic of ['source/a', 'bridge/a', 'commands'])
          assert.deepEqual(await site.stored(topic, tenant), sent, `${tenant} ${topic}`)
      // The remote side must have the acknowledgements, or it delivers again.
      assert.deepEqual(
        (await remote.list<{ readonly lag: number }>('/kafka/groups')).map(({ lag }) => lag),
        [0, 0],
      )
    })
  const identities = async (): Promise<readonly string[]> => {
    const listed = JSON.stringify([await remote.list('/sessions'), await remote.list('/kafka/groups')])
    return [...new Set(listed.match(/robustmq-[\w-]+-(source|bridge|kafka)\b/g))].sort()
  }
  await remote.api.ask('POST', '/kafka/topics', { name: 'commands', partitions: 1 })
  await original.createTenant('acme')
  const url = `mqtt://127.0.0.1:${remote.ports.port}`
  for (const tenant of TENANTS) {
    await original.setConnector('source', { type: 'mqtt-source', url, filter: 'source/#' }, tenant)
    await original.setConnector('bridge', { type: 'mqtt-bridge', url, topics: ['bridge/# in 1'] }, tenant)
    await original.setConnector('kafka', { type: 'kafka-source', brokers: `127.0.0.1:${remote.ports.kafka}`, filter: 'commands' }, tenant)
  }
  await eventually(async () => assert.equal((await remote.list('/subscriptions')).length, 4))
  await send('first')
  await assertReceived(original)
  const known = await identities()
  assert.equal(known.length, 6, known.join())
  await original.writePoint()
  await original.process.stop()

  await context.test('of a point with --take-over gets what waited for the original', async (step) => {
    await send('first outage')
    const site = await Site.plan(step, config)
    assert.doesNotMatch(await site.restore('restore', '--archive', 'vault', '--take-over'), /connector/)
    await site.start()
    await assertReceived(site)
    assert.deepEqual(await identities(), known)
    await site.ctl('backup', file)
    await site.process.stop()
  })

  await context.test("of the successor's backup file with --take-over still has the first identities", async (step) => {
    await send('second outage')
    const site = await Site.plan(step, config)
    await site.restore('restore', file, '--take-over')
    await site.start()
    await assertReceived(site)
    assert.deepEqual(await identities(), known)
    await site.process.stop()
  })

  await context.test('without a flag pauses all that reaches another system, and takes none of those identities', async (step) => {
    const site = await Site.plan(step, config)
    const report = await site.restore('restore', file)
    for (const owner of ['', ' of tenant acme'])
      for (const [name, state] of Object.entries({ source: 'session', bridge: 'session', kafka: 'consumer group' }))
        assert.ok(report.includes(`the connector '${name}'${owner} is paused: it starts a new ${state}`), report)
    assert.match(report, /'of-file' is paused.*archiving and backups are paused/s)
    const objects = fingerprintOf(vault)
    await site.start()
    const statesIn = async (tenant: string) =>
      (await site.list<{ readonly name: string; readonly state: string }>(`/connectors?tenant=${tenant}`)).map(
        ({ name, state }) => `${name} ${state}`,
      )
    await eventually(async () =>
      assert.deepEqual(await statesIn('default'), ['bridge paused', 'kafka paused', 'local running', 'of-file paused', 'source paused']),
    )
    assert.deepEqual(await statesIn('acme'), ['bridge paused', 'kafka paused', 'source paused'])
    await eventually(async () => assert.match(JSON.stringify(await site.list('/alarms')), /robustmq ctl archive resume/))
    await assert.rejects(site.ctl('backups', 'now'), /archives are paused/)
    await assert.rejects(site.ctl('archive', 'snapshot'), /archives are paused/)
    assert.deepEqual([await identities(), fingerprintOf(vault)], [known, objects])

    await site.ctl('archive', 'resume')
    await site.writePoint()
    for (const tenant of TENANTS)
      for (const name of ['source', 'bridge', 'kafka']) await site.ctl('connectors', 'resume', name, '--tenant', tenant)
    await eventually(async () => assert.equal((await identities()).length, 2 * known.length))
  })
})
