// SPDX-License-Identifier: Apache-2.0
// Release 0.4.0 archives nothing of a tenant, and can take over until the upgrade is finalized.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { directoryArchive, numbered, pathsIn, Site, type StartOptions } from '../backups/site.ts'
import { eventually } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

test("archives are granted only once the upgrade is finalized, and then take a tenant's earlier messages", async (context) => {
  const lake = temporaryDirectory(context)
  const site = await Site.plan(
    context,
    stringify({ archive: [{ ...directoryArchive('lake', lake), snapshot_interval: '1h' }], cluster: { finalize_after: 'never' } }),
  )
  const released = { executable: buildReleased(RELEASE_0_4_0).executable }
  const restart = async (options?: StartOptions): Promise<void> => {
    await site.process.stop()
    await site.start(options)
  }
  const grant = (settings: object) => site.api.ask('PATCH', '/tenants/acme', { settings })
  const setArchive = () =>
    site.api.ask('PUT', '/topic-settings/plant?tenant=acme', { settings: { filter: 'plant', archive: 'lake', keep_local: '1s' } })
  await site.start(released)
  await site.createTenant('acme')
  await site.publish('plant', numbered('earlier'), 'acme')

  await restart({ settings: ['tenant=[{"name":"beta","archives":["lake"]}]'] })
  assert.match(await site.warnings(), /\[\[tenant]] 1 is not applied: .*once the upgrade is finalized/)
  await restart()
  for (const request of [
    () => grant({ archives: ['lake'] }),
    () => grant({ archived_bytes: '1GiB' }),
    () => site.api.ask('PATCH', '/config', { values: { tenant: [{ name: 'other', archives: ['lake'] }] } }),
    () => site.api.ask('PATCH', '/config', { values: { tenant: [{ name: 'other', archived_bytes: '1GiB' }] } }),
  ])
    await assert.rejects(request, /: 409 .*once the upgrade is finalized/)
  await assert.rejects(setArchive, /granted to the tenant, which has none/)

  await restart(released)
  assert.deepEqual(await site.stored('plant', 'acme'), numbered('earlier'))

  await restart()
  await eventually(() => site.api.ask('POST', '/cluster/finalize'))
  await eventually(() => grant({ archives: ['lake'] }))
  await setArchive()
  await site.pack()
  await eventually(async () => assert.deepEqual(await site.list('/topics?tenant=acme'), []))
  assert.ok(pathsIn(lake).some((name) => name.includes('/tenants/1/logs/')))
  assert.deepEqual(await site.stored('plant', 'acme'), numbered('earlier'))
})
