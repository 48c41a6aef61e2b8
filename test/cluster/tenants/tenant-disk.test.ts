// SPDX-License-Identifier: Apache-2.0
// Tenants fill a real file system. A neighbour within its quota keeps every unread message.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { SmallDisk } from '../disk/fault-disk.ts'
import { eventually, until } from '../eventually.ts'
import { metric } from '../process-figures.ts'
import { AMQP, KAFKA, MQTT } from '../rules/drivers.ts'
import type { Login } from '../rules/matrix-node.ts'
import { TenantFixture } from './tenant-fixture.ts'

const DISK_MIB = 200
const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 3600 } }
/** Incompressible text of twice as many bytes. */
const noise = (seed: string, bytes: number): string => createHash('shake256', { outputLength: bytes }).update(seed).digest('hex')

for (const storage of ['segment', 'rocksdb'])
  test(`tenants that fill the disk cost a neighbour no message (type ${storage})`, { timeout: 400_000 }, async (context) => {
    const disk = SmallDisk.mount(context, DISK_MIB)
    if (disk === undefined) return context.skip('mounting a file system takes root')
    const fixture = await TenantFixture.start(context, {
      directory: disk.directory,
      settings: [`engine.default_storage=${storage}`],
    })
    const loginOf = async (name: string, settings: Readonly<Record<string, unknown>>): Promise<Login> => {
      await fixture.setTenant(name, settings)
      return { ...(await fixture.createUser(name, 'ann')), clientId: 'reader' }
    }
    /** An offline session makes the tenant's messages unread. */
    const publisherOf = async (login: Login) => {
      const reader = await MQTT.connect(fixture.at(), login, PERSISTENT)
      await reader.subscribe('events')
      await reader.raw.disconnect()
      return await fixture.connect(MQTT, { ...login, clientId: 'writer' })
    }
    const neighbour = await loginOf('neighbour', { stored_bytes: '10MiB' })
    const [mqtt, kafka, amqp] = [
      await publisherOf(neighbour),
      await fixture.connect(KAFKA, neighbour),
      await fixture.connect(AMQP, neighbour),
    ]
    await KAFKA.createTopic(fixture.at(1, 'neighbour'), 'orders')
    await (await amqp.open()).assertQueue('jobs', { durable: true })
    const values: string[] = []
    const publishToNeighbour = async (count: number): Promise<void> => {
      for (let left = count; left > 0; left--) {
        const value = noise(String(values.length), 8 * 1024)
        values.push(value)
        await Promise.all([mqtt.publish('events', value), eventually(() => kafka.publish('orders', value)), amqp.send('', 'jobs', value)])
      }
    }
    await publishToNeighbour(40)

    const limited = await publisherOf(await loginOf('limited', { stored_bytes: '20MiB' }))
    const block = noise('block', 256 * 1024)
    await assert.rejects(async () => {
      for (let mib = 0; mib < DISK_MIB; mib += 0.5) await limited.publish('events', block)
    }, /reason 151/)
    const unlimited = await publisherOf(await loginOf('unlimited', {}))
    await assert.rejects(async () => {
      for (let mib = 0; mib < DISK_MIB; mib += 0.5) {
        await unlimited.publish('events', block)
        if (mib % 20 === 0) await publishToNeighbour(1)
      }
    }, /reason 151/)
    await publishToNeighbour(40)
    assert.ok((await metric(fixture.at().process, 'robustmq_tenant_stored_bytes{tenant="unlimited"}')) < DISK_MIB * 1024 * 1024)

    const session = await MQTT.connect(fixture.at(), neighbour, PERSISTENT)
    context.after(() => session.close())
    const records = await kafka.subscribe('orders')
    const jobs: string[] = []
    await (await amqp.open()).consume('jobs', (job) => job && jobs.push(String(job.content)), { noAck: true })
    for (const received of [session.reader.values, records.values, jobs]) {
      await until(() => received.includes(values.at(-1) as string))
      assert.deepEqual(received, values)
    }
  })
