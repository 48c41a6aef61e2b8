// SPDX-License-Identifier: Apache-2.0
// An edge whose QoS 0 messages wait for `engine.qos0_batch_time`, through a stop, a backup and a stalled disk.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { FaultySync } from '../disk/fault-disk.ts'
import { eventually } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { edgeConfig, hubConfig, Installation } from './link-fixture.ts'

test('QoS 0 messages that wait for their batch reach the hub once and in order', async (context) => {
  const disk = FaultySync.build(temporaryDirectory(context))
  const hub = await Installation.start(context, hubConfig())
  const edge = await Installation.start(context, edgeConfig(hub.wsPort), ['engine.qos0_batch_time=1m'])
  edge.environment = disk?.environment() ?? {}
  await edge.connected()
  const arrives = (topic: string, payloads: readonly string[]) =>
    eventually(async () => assert.deepEqual(Object.values(await hub.stored(`site7/${topic}`)), [payloads]))

  await context.test('after a graceful stop', async () => {
    await edge.publish(['plant/stop', 'waiting', { qos: 0 }])
    await edge.process.stop()
    await edge.start()
    await arrives('plant/stop', ['waiting'])
  })

  await context.test('across a backup, whose restore assigns their positions again', async () => {
    await edge.publish(['plant/backup', 'waiting', { qos: 0 }])
    const restore = await edge.backUp()
    await edge.publish(['plant/backup', 'synced'])
    await arrives('plant/backup', ['waiting', 'synced'])
    await restore()
    await edge.publish(['plant/backup', 'restored', { qos: 0 }], ['plant/backup', 'last'])
    await arrives('plant/backup', ['waiting', 'synced', 'restored', 'last'])
  })

  await context.test('after a stalled disk, which holds back the acknowledgement of QoS 1', { skip: disk === undefined }, async () => {
    const client = await connectAsync(`mqtt://127.0.0.1:${edge.process.port}`, { reconnectPeriod: 0 })
    context.after(() => void client.end(true))
    const payloads = Array.from({ length: 300 }, (_, at) => `reading ${at}`.padEnd(1000, '.'))
    disk?.stall()
    for (const payload of payloads) await client.publishAsync('plant/stall', payload)
    const acknowledged = client.publishAsync('plant/stall', 'synced', { qos: 1 })
    assert.deepEqual(await Promise.race([acknowledged, hub.stored('site7/plant/stall')]), {})
    disk?.resume()
    await acknowledged
    await arrives('plant/stall', [...payloads, 'synced'])
  })
})
