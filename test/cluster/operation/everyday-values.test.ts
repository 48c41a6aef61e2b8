// SPDX-License-Identifier: Apache-2.0
// Sizes, durations and times are accepted in the same forms everywhere.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { ctlOf } from '../node-ctl.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { TenantFixture } from '../tenants/tenant-fixture.ts'

const HOUR_MS = 3_600_000

it('times may be dates or relative, and options in seconds take a unit', async (context) => {
  const ctl = await ctlOf((await TenantFixture.start(context)).at().process.httpPort)
  const hoursAhead = (time: string | undefined) => time && Math.round((Date.parse(time) - Date.now()) / HOUR_MS)
  const banned = async (until: string) => (await ctl.json<{ until?: string }>(`bans create client-id c --until ${until}`)).until
  assert.deepEqual([hoursAhead(await banned('now+2d')), await banned('never')], [48, undefined])
  assert.equal(await banned('2099-01-31'), '2099-01-31T00:00:00.000Z')
  assert.match((await ctl.run('bans create client-id c --until 3600')).err, /--until: expected "never", or a time/)
  await ctl.done('api-keys create k viewer --expires-at now+1y')
  assert.equal(hoursAhead((await ctl.json<{ expiresAt: string }[]>('api-keys list'))[0]?.expiresAt), 365 * 24)

  await ctl.done('kafka-topics create orders --partitions 1')
  await ctl.done('kafka-topics publish orders paid')
  const offsetAt = async (to: string) => (await ctl.json<{ offset: number }[]>(`kafka-groups reset g ${to} --topic orders`))[0]?.offset
  assert.deepEqual([await offsetAt('now+1h'), await offsetAt('now-1h'), await offsetAt('1'), await offsetAt('2020-01-31')], [1, 0, 1, 0])
  assert.match((await ctl.run('kafka-groups reset g yesterday')).err, /TO: expected .*now-1h/)

  await ctl.done('publish readings on --qos 1 --retain --expiry 2h')
  assert.equal(hoursAhead((await ctl.json<{ expiresAt: string }>('retained show readings')).expiresAt), 2)
  const lagAt = async (to: string) => {
    await ctl.done(`rocketmq-groups reset g ${to} --topic readings`)
    return (await ctl.json<{ lag: number }>('rocketmq-groups show g')).lag
  }
  assert.deepEqual([await lagAt('now+1h'), await lagAt('now-1h')], [0, 1])
})

it('sizes and durations are stored as they were typed, and apply after a restart', async (context) => {
  const options = { context, directory: temporaryDirectory(context), settings: [`admin.password=${PASSWORD}`] }
  const node = await ServerProcess.start(options)
  const ctl = await ctlOf(node.httpPort)
  await ctl.done('topic-settings put a filter=a/# max_bytes=1.2GB max_age=never')
  await ctl.done('topic-settings update b filter=b/# max_bytes=unlimited max_age=1y message_expiry=24h')
  await ctl.done('config set engine.retention.max_bytes=20Gi engine.retention.max_age=never mqtt_offline_message.max_age=unlimited')
  await ctl.done('config set topic=[{"filter":"c/#","max_bytes":"2Mi"}]')
  await ctl.done('connectors put hook type=http filter=a/# url=http://127.0.0.1:1/ timeout=0.00001y')
  await node.stop()

  const restarted = await ctlOf((await ServerProcess.start(options)).httpPort)
  assert.deepEqual(
    (await restarted.json<{ settings: object }[]>('topic-settings list')).map(({ settings }) => Object.values(settings).join(' ')),
    ['a/# never 1.2GB', 'b/# true 1y unlimited 24h'],
  )
  assert.match(await restarted.done('topics explain a/1'), /36500d/)
  assert.match(await restarted.done('topics explain c/1'), /2MiB/)
  assert.match(await restarted.done('config show engine.retention'), /max_age +"36500d".*max_bytes +"20GiB"/s)
  assert.match(await restarted.done('connectors show hook'), /timeout +0\.00001y/)
})
