// SPDX-License-Identifier: Apache-2.0
// An MQTT 3.x client gets no acknowledgement for a message that the broker refuses.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Client } from '../../conformance/harness/client.ts'
import { encodePublish, type PublishFields, type Version } from '../../conformance/harness/wire.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { ctlOf } from '../node-ctl.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const CONFIG = `
limits.payload_bytes_max = "64B"
mqtt.retained_max_messages = 1
mqtt.delayed_max = "1m"

[[security.acl]]
permission = "deny"
action = "publish"
topics = ["closed/#"]
`

const REFUSED: Readonly<Record<string, PublishFields>> = {
  'an ACL rule': { topic: 'closed/a' },
  'a schema': { topic: 'plant/a', payload: '{}' },
  'the size limit': { topic: 'large', payload: 'x'.repeat(65) },
  'the retained limit': { topic: 'second', payload: 'x', retain: true },
  'the delay limit': { topic: '$delayed/61/a' },
  'an invalid topic': { topic: '$delayed/soon/a' },
}

const start = (context: TestContext, directory = temporaryDirectory(context)): Promise<ServerProcess> =>
  ServerProcess.start({ directory, config: CONFIG, settings: [`admin.password=${PASSWORD}`], context })

async function connect(server: ServerProcess, clientId: string, version: Version = 4): Promise<Client> {
  const client = await Client.open(server.port, version)
  assert.equal((await client.connect({ clientId })).reasonCode, 0)
  return client
}

test('earlier messages are acknowledged, then the connection closes, and later ones are not stored', async (context) => {
  const server = await start(context)
  const ctl = await ctlOf(server.httpPort)
  await ctl.done('schemas register reading json reading.json', '{"type": "object", "required": ["temp"]}')
  await ctl.done('topic-settings update plant filter=plant/# schema=reading')
  const watcher = await connect(server, 'watcher')
  await watcher.publish('first', 'x', { qos: 1, retain: true })
  await watcher.subscribe('open', 1)
  for (const [cause, refused] of Object.entries(REFUSED))
    for (const qos of [1, 2])
      await context.test(`${cause}, at QoS ${qos}`, async () => {
        const version = qos === 1 ? 4 : 3
        const device = await connect(server, `device-${qos}`, version)
        const messages = [{ topic: 'open', payload: 'earlier' }, refused, { topic: 'open', payload: 'later' }]
        device.send(...messages.map((message, at) => encodePublish(version, { ...message, qos, packetId: at + 1 })))
        const answers = (await device.untilClosed()).map((packet) => [packet.type, 'packetId' in packet && packet.packetId])
        assert.deepEqual(answers, [[qos === 1 ? 'puback' : 'pubrec', 1]])
        await watcher.publish('open', 'end', { qos: 1 })
        assert.deepEqual(
          (await watcher.receiveUntil('end')).map(({ payload }) => payload),
          ['earlier', 'end'],
        )
      })
})

test('a client that keeps resending is served until a delayed close, and an alarm names it to operators only', async (context) => {
  const server = await start(context)
  const refused = encodePublish(4, { topic: 'closed/a', qos: 1, packetId: 100 })
  for (let closes = 0; closes < 3; closes++) {
    const device = await connect(server, 'meter-7')
    device.send(refused)
    assert.deepEqual(await device.untilClosed(), [])
  }
  const device = await connect(server, 'meter-7')
  device.send(refused)
  await device.subscribe('echo')
  await device.publish('echo', 'still served')
  assert.equal((await device.receive()).payload, 'still served')
  assert.deepEqual(await device.untilClosed(), [])

  const ctl = await ctlOf(server.httpPort)
  await eventually(async () => assert.match(await ctl.done('alarms'), /refused_publish.*"meter-7" on "closed\/a"/))
  const readiness = await (await fetch(`http://127.0.0.1:${server.httpPort}/health/ready`)).text()
  assert.match(readiness, /MQTT 3 clients send refused messages/)
  assert.doesNotMatch(readiness, /meter-7|closed\/a/)
})

test('HTTP ingest refuses a message that it cannot retain', async (context) => {
  const { httpPort } = await start(context)
  const api = await ConnectorApi.login(httpPort)
  const headers = { authorization: `Bearer meter:${await api.createKey('meter', 'ingest')}` }
  const statuses: number[] = []
  for (const name of ['first', 'second']) {
    await api.set(name, { type: 'http-source', topic: name, retain: true })
    await api.until(name, ({ state }) => state === 'running')
    statuses.push((await fetch(`http://127.0.0.1:${httpPort}/ingest/${name}`, { method: 'POST', headers, body: 'x' })).status)
  }
  assert.deepEqual(
    statuses.map((status) => (status < 300 ? 'stored' : status)),
    ['stored', 429],
  )
})

test('at the retained limit, a message from before a restart is replaced at the first attempt', async (context) => {
  const directory = temporaryDirectory(context)
  const first = await start(context, directory)
  await (await connect(first, 'device')).publish('state', 'old', { qos: 1, retain: true })
  await first.stop()
  const device = await connect(await start(context, directory), 'device')
  assert.equal(await device.publish('state', 'new', { qos: 1, retain: true }), 0)
  await device.subscribe('state')
  assert.equal((await device.receive()).payload, 'new')
})
