// SPDX-License-Identifier: Apache-2.0
// With default settings on a 300 MiB disk, a forgotten session and a stopped connector lose nothing, and stop only their own publishers.
import assert from 'node:assert/strict'
import { createCipheriv } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ctlOf } from '../node-ctl.ts'
import { chooseListeners, listenerSettings, ProtocolTraffic } from '../protocol-traffic.ts'
import { RawClient } from '../raw-client.ts'
import { AMQP, KAFKA, MQTT, ROCKETMQ } from '../rules/drivers.ts'
import { ServerProcess } from '../server-process.ts'
import { SmallDisk } from './fault-disk.ts'

const DISK_MIB = 300
const MIB = 1024 * 1024
const PAYLOAD_BYTES = MIB / 4
const QUOTA_EXCEEDED = 0x97
const SETTINGS = [`admin.password=${PASSWORD}`]
const LONG = { timeout: 600_000 }

interface Login {
  readonly username: string
  readonly password: Buffer
}

interface Reader {
  readonly kind: string
  readonly name: string
  readonly bytes: number
  readonly isRefusing: boolean
  readonly command: string
}

/** Incompressible after its number. */
function payloadOf(number: number): Buffer {
  const counter = Buffer.alloc(16)
  counter.writeUInt32BE(number)
  return Buffer.concat([counter, createCipheriv('aes-128-ctr', Buffer.alloc(16), counter).update(Buffer.alloc(PAYLOAD_BYTES - 16))])
}

/** Publishes numbered messages to one topic, each after the answer to the previous one. */
class Device {
  acknowledged = 0
  readonly #port: () => number
  readonly #topic: string
  readonly #login: Login | undefined
  #client: RawClient | undefined

  constructor(context: TestContext, port: () => number, topic: string, login?: Login) {
    this.#port = port
    this.#topic = topic
    this.#login = login
    context.after(() => this.#client?.destroy())
  }

  /** Resolves with false at the first refusal. */
  async send(mebibytes: number): Promise<boolean> {
    if (this.#client?.closed !== false) {
      this.#client = await RawClient.open(this.#port(), 5)
      assert.equal((await this.#client.handshake(`device-${this.#topic}`, { ...this.#login })).reasonCode, 0)
    }
    for (let bytes = 0; bytes < mebibytes * MIB; bytes += PAYLOAD_BYTES) {
      const payload = payloadOf(this.acknowledged)
      this.#client.send({ cmd: 'publish', messageId: 1, topic: this.#topic, payload, qos: 1, dup: false, retain: false })
      const { reasonCode = 0 } = await this.#client.next('puback')
      if (reasonCode === QUOTA_EXCEEDED) return false
      assert.ok(reasonCode < 0x80, `reason ${reasonCode}`)
      this.acknowledged++
    }
    return true
  }

  untilAccepted(): Promise<unknown> {
    return until(() => this.send(1), { what: `${this.#topic} is still refused`, intervalMs: 200 })
  }
}

async function openSession(port: number, clientId: string, filter: string, login?: Login): Promise<RawClient> {
  const { client, connack } = await RawClient.connectPatiently(port, clientId, { clean: false, ...login })
  assert.equal(connack.returnCode, 0)
  if (connack.sessionPresent) return client
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: filter, qos: 1 }] })
  await client.next('suback')
  return client
}

async function expectAll(client: RawClient, { acknowledged }: Device): Promise<void> {
  for (let number = 0; number < acknowledged; number++) {
    const { payload, messageId } = await client.next('publish')
    assert.equal((payload as Buffer).readUInt32BE(0), number)
    assert.ok(payloadOf(number).equals(payload as Buffer), `message ${number} is unchanged`)
    client.send({ cmd: 'puback', messageId: messageId as number })
  }
  await client.disconnect()
}

test('one node', LONG, async (context) => {
  const disk = SmallDisk.mount(context, DISK_MIB)
  if (disk === undefined) return context.skip('mounting a file system needs root')
  const listeners = await chooseListeners()
  const options = { directory: disk.directory, settings: [...SETTINGS, ...listenerSettings(listeners)], context }
  let node = await ServerProcess.start(options)
  let ctl = await ctlOf(node.httpPort)
  const [plant, orders, camera] = ['plant/1', 'orders/1', 'camera/1'].map((topic) => new Device(context, () => node.port, topic)) as [
    Device,
    Device,
    Device,
  ]
  const traffic = new ProtocolTraffic(context, 'other', () => [{ ...listeners, process: node }])
  const readers = async (): Promise<readonly Reader[]> => (await ctl.api<{ data: Reader[] }>('GET', '/unread')).data
  const publishers = async () => {
    const [api, login] = [await ConnectorApi.login(node.httpPort), { username: 'guest', password: 'guest' }]
    const target = { scope: context, process: node, ports: listeners, api }
    const clients = await Promise.all([MQTT, AMQP, ROCKETMQ].map((driver) => driver.connect(target, login)))
    context.after(() => clients.forEach((client) => void client.close()))
    return { api, target, login, clients }
  }
  await (await openSession(node.port, 'forgotten', 'plant/#')).disconnect()
  await (await openSession(node.port, 'copies', 'copies')).disconnect()
  await ctl.done('connectors put copy type=republish filter=orders/# topic=copies')
  await ctl.done('connectors pause copy')
  await (await ConnectorApi.login(node.httpPort)).until('copy', ({ state }) => state === 'paused')

  await context.test('the topic with the largest backlog is refused, while the others write more than the disk holds', async () => {
    await traffic.during(async () => {
      assert.equal(await orders.send(10), true)
      assert.equal(await plant.send(DISK_MIB), false)
      assert.ok(plant.acknowledged * PAYLOAD_BYTES > 80 * MIB, `only ${plant.acknowledged} messages were accepted`)
    })
    await traffic.during(async () => assert.deepEqual([await camera.send(DISK_MIB), await orders.send(1)], [true, true]))
  })

  await context.test('every protocol and HTTP get the refusal', async () => {
    await plant.send(DISK_MIB)
    const { api, clients } = await publishers()
    await ctl.done('rocketmq-topics create plant plant/1')
    for (const [at, client] of clients.entries())
      await assert.rejects(client.publish(at === 2 ? 'plant' : 'plant/1', 'x'), /reason 151|nacked|fill the disk/)
    await assert.rejects(api.ask('POST', '/publish', { topic: 'plant/1', payload: 'x', qos: 1 }), /429.*fill the disk/)
    const { client } = await RawClient.connect(node.port, 'old-device')
    client.send({ cmd: 'publish', messageId: 1, topic: 'plant/1', payload: 'x', qos: 1, dup: false, retain: false })
    assert.deepEqual(await client.untilClosed(), [])
  })

  await context.test('the alarm and ctl name the readers, and the health check does not', async () => {
    const [session, connector] = await readers()
    const share = (session?.bytes ?? 0) / (plant.acknowledged * PAYLOAD_BYTES)
    assert.ok(share > 0.9 && share < 1.1, `the estimate is ${share} of the backlog`)
    assert.deepEqual(
      [session, connector].map((reader) => [reader?.kind, reader?.isRefusing, reader?.command]),
      [
        ['session', true, 'robustmq ctl sessions delete forgotten'],
        ['connector', false, 'robustmq ctl connectors delete copy'],
      ],
    )
    assert.match(await ctl.done('unread list'), /session +forgotten .* plant\/# .* yes +robustmq ctl sessions delete forgotten/)
    const alarm = /unread_refusals.*session 'forgotten' holds \d+MiB of plant\/# \(robustmq ctl sessions delete forgotten\)/
    await eventually(async () => assert.match(await ctl.done('alarms'), alarm))
    const health = await (await fetch(`http://127.0.0.1:${node.httpPort}/health/ready`)).text()
    assert.match(health, /unread messages fill the disk/)
    assert.doesNotMatch(health, /forgotten|plant/)
  })

  await context.test('after a kill, the node starts with its disk full, and still refuses only that topic', async () => {
    await traffic.during(async () => {
      await node.kill()
      node = await ServerProcess.start({ ...options, settings: [...options.settings, 'engine.retention.check_interval=1s'] })
    })
    ctl = await ctlOf(node.httpPort)
    assert.deepEqual([await plant.send(10), await camera.send(DISK_MIB / 3)], [false, true])
  })

  await context.test('the readers get every acknowledged message in order, and the publisher resumes', async () => {
    const copies = await openSession(node.port, 'copies', 'copies')
    await ctl.done('connectors resume copy')
    await expectAll(copies, orders)
    await expectAll(await openSession(node.port, 'forgotten', 'plant/#'), plant)
    await plant.untilAccepted()
    await traffic.verify()
    assert.doesNotMatch(node.stderr, /were removed|lost/)
  })

  await context.test('a Kafka topic is refused too instead of losing records, until it gets a limit', async () => {
    const { target, login } = await publishers()
    await KAFKA.createTopic(target, 'clicks')
    const producer = await KAFKA.connect(target, login)
    let count = 0
    const send = () => producer.publish('clicks', payloadOf(count).toString('base64')).then(() => ++count)
    await assert.rejects(async () => {
      while (count * PAYLOAD_BYTES < DISK_MIB * MIB) await send()
    }, /error 19/)
    assert.equal(await camera.send(DISK_MIB / 3), true)
    const { values } = await (await KAFKA.connect(target, login)).subscribe('clicks')
    await until(() => values.length === count, { what: () => `${values.length} of ${count} records are readable` })
    assert.equal(values[0], payloadOf(0).toString('base64'))
    await ctl.done('kafka-topics update clicks retention.bytes=10000000 --yes')
    await eventually(send)
  })
})

test("split roles: a tenant's forgotten session through a split and a failover", LONG, async (context) => {
  const engines = [2, 3, 4]
  const disks = new Map(engines.map((node) => [node, SmallDisk.mount(context, DISK_MIB)]))
  if (disks.get(2) === undefined) return context.skip('mounting a file system needs root')
  const settingsOf = (node: number): readonly string[] => (node === 1 ? [] : ['roles=engine', `data_path=${disks.get(node)?.directory}`])
  const layout = { founders: ['meta'], joiners: engines.map(() => 'engine'), brokers: 1 }
  const cluster = await MetaCluster.startLayout(context, layout, { settings: [...SETTINGS, 'engine.stripes=1'], settingsOf })
  const [broker] = cluster.brokers
  assert.ok(broker)
  const [api, ctl] = [await ConnectorApi.login(broker.httpPort), await ctlOf(broker.httpPort)]
  await api.ask('PUT', '/tenants/acme', {})
  await api.ask('POST', '/users?tenant=acme', { username: 'ann', password: PASSWORD, allowAnonymous: false })
  const ann = { username: 'acme+ann', password: Buffer.from(PASSWORD) }
  const plant = new Device(context, () => broker.port, 'plant/1', ann)
  const camera = new Device(context, () => broker.port, 'camera/1', ann)
  const namesake = new Device(context, () => broker.port, 'plant/1')
  for (const session of ['forgotten', 'late']) await (await openSession(broker.port, session, 'plant/#', ann)).disconnect()

  assert.equal(await plant.send(20), true)
  await ctl.done('cluster split stripes --to 2')
  assert.equal(await plant.send(DISK_MIB), false)
  assert.deepEqual([await camera.send(DISK_MIB / 2), await namesake.send(DISK_MIB / 2)], [true, true])
  await cluster.process(2).kill()
  assert.deepEqual([await camera.send(DISK_MIB / 10), await plant.send(DISK_MIB)], [true, false])
  await (await cluster.spawnJoiner(2, 1)).untilReady()

  await expectAll(await openSession(broker.port, 'late', 'plant/#', ann), plant)
  const [reader] = await eventually(async () => {
    const { data } = await ctl.api<{ data: Reader[] }>('GET', '/unread')
    assert.deepEqual(
      data.map(({ name, isRefusing }) => [name, isRefusing]),
      [['forgotten', true]],
    )
    return data
  })
  await ctl.done(`${reader?.command.replace('robustmq ctl ', '')} --yes`)
  await plant.untilAccepted()
})

test('an engine that has missed most of a backlog catches up, although a snapshot would not fit', LONG, async (context) => {
  const disks = new Map([2, 3, 4].map((node) => [node, SmallDisk.mount(context, DISK_MIB)]))
  if (disks.get(2) === undefined) return context.skip('mounting a file system needs root')
  const settingsOf = (node: number): readonly string[] => (node === 1 ? [] : ['roles=engine', `data_path=${disks.get(node)?.directory}`])
  const settings = [...SETTINGS, 'engine.stripes=1', 'engine.default_storage=rocksdb']
  const layout = { founders: ['meta'], joiners: ['engine', 'engine', 'engine'], brokers: 1 }
  const cluster = await MetaCluster.startLayout(context, layout, { settings, settingsOf })
  const [broker] = cluster.brokers
  assert.ok(broker)
  const plant = new Device(context, () => broker.port, 'plant/1')
  await (await openSession(broker.port, 'forgotten', 'plant/#')).disconnect()
  assert.equal(await plant.send(20), true)
  await cluster.process(4).kill()
  assert.equal(await plant.send(DISK_MIB), false)
  writeFileSync(`${disks.get(4)?.directory}/other`, Buffer.alloc((DISK_MIB / 8) * MIB))

  const returned = await cluster.spawnJoiner(4, 1)
  await returned.untilWritten('a replica has all records of its log')
  await cluster.process(2).kill()
  await expectAll(await openSession(broker.port, 'forgotten', 'plant/#'), plant)
})

test('deleting a rocksdb topic frees a disk that another program has filled', LONG, async (context) => {
  const disk = SmallDisk.mount(context, DISK_MIB)
  if (disk === undefined) return context.skip('mounting a file system needs root')
  const node = await ServerProcess.start({ directory: disk.directory, context, settings: [...SETTINGS, 'engine.default_storage=rocksdb'] })
  const ctl = await ctlOf(node.httpPort)
  const [plant, meter] = [new Device(context, () => node.port, 'plant/1'), new Device(context, () => node.port, 'meter/1')]
  await (await openSession(node.port, 'forgotten', '+/1')).disconnect()
  assert.deepEqual([await meter.send(1), await plant.send(DISK_MIB / 3)], [true, true])
  disk.fill()
  await node.untilWritten('publishers are paused')

  await ctl.done('topics delete plant/1 --yes')
  await meter.untilAccepted()
  await expectAll(await openSession(node.port, 'forgotten', '+/1'), meter)
})
