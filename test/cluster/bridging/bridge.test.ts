// SPDX-License-Identifier: Apache-2.0
// Mosquitto bridged to a real node in both directions, with its default bridge settings.
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { Client } from '../../conformance/harness/client.ts'
import type { Version } from '../../conformance/harness/wire.ts'
import { until } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const withoutMosquitto = spawnSync('mosquitto', ['-h']).error !== undefined && 'there is no mosquitto command here'

const QUESTION = 'is anybody there'

async function connect(context: TestContext, port: number, clientId: string, version: Version = 4): Promise<Client> {
  const client = await Client.open(port, version)
  context.after(() => client.destroy())
  assert.equal((await client.connect({ clientId })).reasonCode, 0)
  return client
}

for (const [protocol, name] of [
  ['mqttv311', '3.1.1'],
  ['mqttv31', '3.1'],
  ['mqttv50', '5'],
] as const) {
  it(`a stock bridge of version ${name} connects, and its messages are not echoed back`, {
    skip: withoutMosquitto,
  }, async (context) => {
    const directory = temporaryDirectory(context)
    const server = await ServerProcess.start({ directory, context })
    const port = await freePort()
    const config = join(directory, 'mosquitto.conf')
    const bridge = ['connection node', `address 127.0.0.1:${server.port}`, 'topic # both 1', `bridge_protocol_version ${protocol}`]
    writeFileSync(config, [`listener ${port} 127.0.0.1`, 'allow_anonymous true', ...bridge, ''].join('\n'))
    const here = await connect(context, server.port, 'here')
    await here.subscribe('$SYS/broker/connection/+/state', 1)
    await here.subscribe('#', 1)
    const mosquitto: ChildProcess = spawn('mosquitto', ['-c', config], { stdio: 'ignore' })
    context.after(async () => {
      mosquitto.kill()
      await once(mosquitto, 'exit')
    })
    // The bridge state is '1' once connected. A refused bridge publishes no state.
    assert.equal((await here.receive()).payload, '1')
    const there = await connect(context, port, 'there')
    await there.subscribe('#', 1)
    // Each reply crosses the bridge, so the first one proves that both sides have subscribed.
    await there.publish('up', 'from mosquitto', { qos: 1 })
    assert.equal((await here.receive()).payload, 'from mosquitto')
    assert.equal((await there.receive()).payload, 'from mosquitto')
    await until(() => hasArrived(here, there))
    await here.publish('down', 'retained', { qos: 1, retain: true })
    await here.publish('down', 'end', { qos: 1 })
    const payloads = (await there.receiveUntil('end')).map(({ payload }) => payload)
    assert.deepEqual(
      payloads.filter((payload) => payload !== QUESTION),
      ['retained', 'end'],
      'each message comes once',
    )
    const later = await connect(context, port, 'later')
    await later.subscribe('down', 1)
    assert.equal((await later.receive()).payload, 'retained', 'RETAIN is passed on')
  })
}

/** Whether a message from the node reaches Mosquitto: the bridge may not have subscribed yet. */
async function hasArrived(here: Client, there: Client): Promise<boolean> {
  await here.publish('down', QUESTION, { qos: 1 })
  const packets = await there.drain()
  for (const packet of packets) if (packet.type === 'publish') await there.acknowledge(packet)
  return packets.length > 0
}
