// SPDX-License-Identifier: Apache-2.0
// A tenant's MQTT clients reach it through worker processes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { MQTT } from '../rules/drivers.ts'
import { freePortsFrom } from '../server-process.ts'
import { TenantFixture } from './tenant-fixture.ts'

test('workers hand their connections to the tenant', async (context) => {
  const fixture = await TenantFixture.start(context, { settings: ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`] })
  await eventually(() => fixture.setTenant('acme'))
  const [ann, other] = [await fixture.createUser('acme', 'ann'), await fixture.createUser('default', 'ann')]
  await eventually(async () => (await fixture.connect(MQTT, ann)).publish('first', 'creates the log'))
  const clients: Awaited<ReturnType<typeof MQTT.connect>>[] = []
  for (const login of [ann, ann, ann, ann, other]) {
    const client = await eventually(() => fixture.connect(MQTT, login))
    await client.subscribe('news')
    clients.push(client)
  }
  await clients[0]?.publish('news', 'of acme')
  await clients.at(-1)?.publish('news', 'of default')
  await until(() => clients.every(({ reader }) => reader.values.length > 0))
  assert.deepEqual(
    clients.map(({ reader }) => reader.values),
    [...Array(4).fill(['of acme']), ['of default']],
  )
  const { data } = (await fixture.at(1, 'acme').api.ask('GET', '/connections')) as { data: { node: number }[] }
  assert.equal(new Set(data.map(({ node }) => node)).size, 2)
})
