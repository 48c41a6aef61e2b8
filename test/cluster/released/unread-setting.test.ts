// SPDX-License-Identifier: Apache-2.0
// The key `unread` replaces two keys of release 0.4.0, which does not know it and can take over until the upgrade is finalized.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { EXECUTABLE, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const QUOTA = { stored_bytes: '20GiB', keep_unread: false }

test('what 0.4.0 stored with a removed key loads, and unread is stored only once the upgrade is finalized', async (context) => {
  const [directory, released] = [temporaryDirectory(context), buildReleased(RELEASE_0_4_0).executable]
  let node: ServerProcess | undefined
  const start = async (executable: string, ...more: readonly string[]): Promise<ConnectorApi> => {
    await node?.stop()
    const settings = [`admin.password=${PASSWORD}`, 'cluster.finalize_after=never', ...more]
    node = await ServerProcess.start({ directory, context, executable, settings })
    return await ConnectorApi.login(node.httpPort)
  }
  let api = await start(released)
  const text = async (path: string): Promise<string> => JSON.stringify(await api.ask('GET', path))
  const override = (values: object) => api.ask('PATCH', '/config', { values })
  const waysToStore = [
    () => override({ 'security.denied_publish': 'refuse' }),
    () => override({ 'engine.retention.unread': 'delete' }),
    () => override({ topic: [{ filter: 'a', unread: 'delete' }] }),
    () => api.ask('PUT', '/topic-settings/b', { settings: { filter: 'b', unread: 'delete' } }),
    () => api.ask('PATCH', '/topic-settings/c?tenant=stored', { settings: { filter: 'c', unread: 'keep' } }),
  ]
  await override({ 'kafka.purge_on_low_disk': false, tenant: [{ name: 'overridden', ...QUOTA }] })
  await api.ask('PUT', '/tenants/stored', { settings: QUOTA })
  await eventually(() => text('/tenants/overridden'))

  api = await start(EXECUTABLE)
  for (const name of ['overridden', 'stored']) await api.ask('GET', `/topics/a/explain?tenant=${name}`)
  await override({ 'mqtt.max_qos': 1 })
  await api.ask('PATCH', '/tenants/stored', { settings: { queues: 1 } })
  assert.doesNotMatch(await text('/tenants'), /keep_?unread/i)
  for (const request of [
    () => override({ 'kafka.purge_on_low_disk': true }),
    () => override({ tenant: [{ name: 'other', ...QUOTA }] }),
    () => api.ask('PATCH', '/tenants/stored', { settings: QUOTA }),
  ])
    await assert.rejects(request, /the key was removed: .* unread = /)
  for (const store of waysToStore) await assert.rejects(store, /: 409 .*once the upgrade is finalized/)

  api = await start(released)
  assert.match(await text('/tenants/stored'), /"keep_unread":false/)

  api = await start(EXECUTABLE, 'topic=[{"filter":"a","unread":"delete"}]')
  assert.match(await text('/cluster/upgrade'), /does not start until topic\[]\.unread is removed/)
  api = await start(EXECUTABLE)
  await eventually(() => api.ask('POST', '/cluster/finalize'))
  for (const store of waysToStore) await eventually(store)
  const unreadIn = async (topic: string) => /"unread","value":"(\w+)"/.exec(await text(`/topics/${topic}/explain?tenant=stored`))?.[1]
  await eventually(async () => assert.deepEqual([await unreadIn('c'), await unreadIn('d')], ['keep', 'delete']))
})
