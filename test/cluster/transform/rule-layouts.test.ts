// SPDX-License-Identifier: Apache-2.0
// A tenant's payload types, decoding and connection events: after a crash, after a restore, and on split roles.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connectAsync } from 'mqtt'
import { birthOf, sparkplugPayload } from '../../unit/schema/sparkplug-fixture.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { Installation } from '../link/link-fixture.ts'
import { MetaCluster } from '../meta-cluster.ts'
import type { ServerProcess } from '../server-process.ts'
import { byTopic, readStored, SETTINGS } from './transform-fixture.ts'

const PASSWORD = 'password of the device'
const DATA = 'spBv1.0/g/DDATA/n/d'
const RULES = {
  text: { filter: 'card', payload_type: 'text', set: { id: 'payload' }, payload: '${fields}' },
  cbor: { filter: 'cbor', decode: 'cbor' },
  sparkplug: { filter: DATA, decode: 'sparkplug', each: 'payload.metrics', payload: '${item.name} ${item.value}' },
  events: { filter: '$SYS/connections', where: 'payload.event == "disconnected"', payload: '${clientid} ${username} ${payload.reason}' },
}

async function createRules(api: ConnectorApi): Promise<void> {
  await api.ask('PUT', '/tenants/acme', { settings: {} })
  await api.ask('POST', '/users?tenant=acme', { username: 'ann', password: PASSWORD, allowAnonymous: false })
  for (const [name, rule] of Object.entries(RULES))
    await api.set(`${name}?tenant=acme`, { type: 'republish', topic: `out/${name}`, ...rule })
  await api.set('events', { type: 'republish', topic: 'out/events', ...RULES.events })
}

/** Connects a device, which sends one input for each rule and stays connected. Only the first device sends the birth. */
async function runDevice(context: TestContext, { port, httpPort }: ServerProcess, count: number): Promise<void> {
  const api = await ConnectorApi.login(httpPort)
  const outputs = async () => byTopic(await readStored(api, 'out/#', '&tenant=acme'))
  const lost = Array.from({ length: count - 1 }, (_, at) => `device${at + 1} ann node_lost`)
  await eventually(async () => assert.deepEqual((await outputs())['out/events'] ?? [], lost))
  const login = { clientId: `device${count}`, username: 'acme+ann', password: PASSWORD }
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { ...login, reconnectPeriod: 0 })
  client.on('error', () => {})
  context.after(() => void client.end(true))
  if (count === 1) await client.publishAsync('spBv1.0/g/DBIRTH/n/d', birthOf('level'))
  await client.publishAsync(DATA, sparkplugPayload([{ alias: 0, int: -1 }]))
  await client.publishAsync('card', '4412E3')
  await client.publishAsync('cbor', Buffer.from('8120', 'hex'))
  for (const [topic, payload] of Object.entries({ 'out/text': '{"id":"4412E3"}', 'out/cbor': '[-1]', 'out/sparkplug': 'level -1' }))
    await eventually(async () => assert.deepEqual((await outputs())[topic], Array(count).fill(payload)))
  assert.equal((await readStored(api, DATA, '&tenant=acme&decode=sparkplug&where=has(payload.metrics)')).length, count)
  assert.deepEqual(await readStored(api, 'out/#'), [])
}

test('one node: rules continue after a crash and a restore, and report the clients that were connected', async (context) => {
  const node = await Installation.start(context, 'security.allow_anonymous = true')
  await createRules(node.api)
  await runDevice(context, node.process, 1)
  await node.process.kill()
  await node.start()
  await runDevice(context, node.process, 2)
  const restore = await node.backUp()
  await restore()
  await runDevice(context, node.process, 3)

  const brief = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { clientId: 'brief', reconnectPeriod: 0 })
  brief.on('error', () => {})
  await node.process.kill()
  await node.start()
  await eventually(async () => assert.match(JSON.stringify(await node.stored('$SYS/connections')), /brief.*node_lost/))
})

test("split roles: rules move to the other broker, and report the dead one's clients", async (context) => {
  const layout = { founders: ['meta'], joiners: ['engine'], brokers: 2 }
  const cluster = await MetaCluster.startLayout(context, layout, { settings: [...SETTINGS, 'engine.stripes=2'] })
  const [first, second] = cluster.brokers as [ServerProcess, ServerProcess]
  await createRules(await ConnectorApi.login(first.httpPort))
  await runDevice(context, first, 1)
  await first.kill()
  await runDevice(context, second, 2)
})
