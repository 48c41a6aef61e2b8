// SPDX-License-Identifier: Apache-2.0
// Memory queues on real processes: RPC without Raft entries, spilling, the end of a home, and their administration.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, readdirSync } from 'node:fs'
import { test } from 'node:test'
import { type ChannelModel, type ConfirmChannel, connect, type Message } from 'amqplib'
import { depth } from '../../depth.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { SmallDisk } from '../disk/fault-disk.ts'
import { eventually, until } from '../eventually.ts'
import { fetchText, metric, residentKiB } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { temporaryDirectory } from '../server-process.ts'
import { TenantFixture } from '../tenants/tenant-fixture.ts'
import { ctl } from './admin-calls.ts'
import {
  type AmqpEndpoint,
  type AmqpNode,
  connectAmqp,
  openChannel,
  startAmqpCluster,
  startAmqpNode,
  startAmqpSplit,
} from './amqp-nodes.ts'
import { depthOf, publishNumbers, range, takeNumbers } from './numbered-messages.ts'
import { openRpcClient, serveRpc } from './rpc-clients.ts'

const OPTIONS = { timeout: 600_000 }
const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=1']
const SMALL_BUDGET = 'engine.memory_bytes=1MiB'
const IN_MEMORY = { arguments: { 'x-queue-storage': 'memory' } }
const MIB = 1024 * 1024
const BODY_BYTES = 32 * 1024
const PER_MIB = MIB / BODY_BYTES
const SPILLED = 'robustmq_memory_queue_spilled_bytes'

const channelAt = async (node: Pick<AmqpEndpoint, 'url'>): Promise<ConfirmChannel> => await openChannel(await connectAmqp(node))
const bodyOf = (id: number): Buffer => Buffer.alloc(BODY_BYTES, createHash('sha256').update(String(id)).digest())
const spillFilesIn = (directory: string): readonly string[] =>
  existsSync(`${directory}/queue-spill`) ? readdirSync(`${directory}/queue-spill`) : []

async function publishBodies(channel: ConfirmChannel, queue: string, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += PER_MIB) {
    for (const id of range(first, Math.min(to, first + PER_MIB))) channel.sendToQueue(queue, bodyOf(id))
    await channel.waitForConfirms()
  }
}

async function assertBodies(channel: ConfirmChannel, queue: string, count: number): Promise<void> {
  let [received, wrong] = [0, 0]
  await channel.prefetch(100)
  const { consumerTag } = await channel.consume(queue, (message) => {
    if (message?.content.equals(bodyOf(received++)) !== true) wrong++
    channel.ack(message as Message)
  })
  await until(() => received >= count, { what: () => `${received} of ${count} messages`, timeoutMs: 300_000 })
  await channel.cancel(consumerTag)
  assert.deepEqual([received, wrong], [count, 0])
}

/** Publishes until the connection is blocked, and checks that consuming then gets every message and lifts the block. */
async function fillAndDrain(publisher: ChannelModel, consumer: ConfirmChannel, queue: string): Promise<void> {
  const channel = await openChannel(publisher)
  let [sent, isBlocked] = [0, false]
  publisher.once('blocked', () => {
    isBlocked = true
  })
  const publishing = (async () => {
    while (!isBlocked) {
      sent += 8
      await publishBodies(channel, queue, sent - 8, sent)
    }
  })()
  await Promise.race([publishing, until(() => isBlocked)])
  await Promise.all([assertBodies(consumer, queue, sent), publishing])
  await publishNumbers(channel, queue, [1])
}

/** The entries that the nodes have written to their Raft logs. */
async function raftEntriesOf(nodes: readonly AmqpNode[]): Promise<number> {
  const pages = await Promise.all(nodes.map(({ process }) => fetchText(process, '/metrics')))
  const lines = pages.flatMap(({ text }) => text.split('\n')).filter((line) => line.startsWith('robustmq_raft_write_entries_sum'))
  assert.notEqual(lines.length, 0)
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

async function assertRpcAddsNoEntries(server: AmqpNode, client: AmqpNode, all: readonly AmqpNode[]): Promise<void> {
  await serveRpc(await channelAt(server), 'requests')
  const kept = await openRpcClient(await channelAt(client))
  // A cluster writes some entries of its own, for example when it moves a leader.
  await eventually(
    async () => {
      const before = await raftEntriesOf(all)
      for (const id of range(0, depth(1_000, 10_000))) assert.equal(String(await kept.call('requests', Buffer.from(`${id}`))), `${id}`)
      assert.equal(await raftEntriesOf(all), before)
    },
    { timeoutMs: 180_000 },
  )
}

async function assertStalledSubscriberBlocksNobody(home: AmqpNode, other: AmqpNode, directory: string): Promise<void> {
  const subscriber = await channelAt(home)
  const { queue } = await subscriber.assertQueue('', { exclusive: true })
  const publisher = await connectAmqp(other)
  publisher.on('blocked', (reason) => assert.fail(`the publisher was blocked: ${reason}`))
  const [count, beforeKiB] = [depth(128, 1024) * PER_MIB, residentKiB(home.process).now]
  await publishBodies(await openChannel(publisher), queue, 0, count)
  assert.ok((await metric(home.process, 'robustmq_memory_queue_bytes')) <= 64 * MIB)
  assert.ok((await metric(home.process, SPILLED)) >= count * BODY_BYTES - 64 * MIB)
  assert.ok(residentKiB(home.process).now - beforeKiB < 400 * 1024)
  await assertBodies(subscriber, queue, count)
  await eventually(() => assert.deepEqual(spillFilesIn(directory), []))
}

test('one node', OPTIONS, async (context) => {
  const directory = temporaryDirectory(context)
  const config = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${temporaryDirectory(context)}"\n`
  const node = await startAmqpNode(context, { directory, settings: SETTINGS, config })
  const run = (...words: readonly string[]): Promise<string> => ctl(node.process.httpPort, ...words)

  await context.test('RPC adds no Raft entry', () => assertRpcAddsNoEntries(node, node, [node]))

  await context.test('a reply queue per call adds none either', async () => {
    const channel = await channelAt(node)
    await eventually(async () => {
      const before = await raftEntriesOf([node])
      for (const id of range(0, 100)) {
        const client = await openRpcClient(channel)
        assert.equal(String(await client.call('requests', Buffer.from(`${id}`))), `${id}`)
        await client.close()
      }
      assert.equal(await raftEntriesOf([node]), before)
    })
  })

  await context.test('a stalled subscriber blocks nobody', () => assertStalledSubscriberBlocksNobody(node, node, directory))

  await context.test("the manual's policy applies to new queues, and its preview names what it cannot change", async () => {
    const channel = await channelAt(node)
    for (const name of ['cache.a', 'cache.b']) await channel.assertQueue(name)
    const words = ['policies', 'put', 'volatile', '^cache\\.', 'queue-storage=memory', '--apply-to', 'classic_queues']
    const preview = await run(...words, '--dry-run')
    assert.match(preview, /new queues under the policy 'volatile' lose their messages/)
    assert.match(preview, /in queue 'cache.a' in vhost '\/' and 1 more, the storage stays 'segment'/)
    await run(...words)
    await channel.assertQueue('cache.new')
    assert.match(await run('queues', 'show', 'cache.a'), /storage +segment\n/)
    assert.match(await run('queues', 'show', 'cache.new'), /storage +memory\nhome +1\n/)
  })

  await context.test('a memory queue takes no archive', async () => {
    const put = (...more: readonly string[]) => run('policies', 'put', 'deep', '^cache', 'archive=cold', '--priority=1', ...more)
    await assert.rejects(put('queue-storage=memory', '--apply-to', 'classic_queues'), /a memory queue cannot have an 'archive'/)
    assert.match(await put('--dry-run'), /in queue 'cache.new' in vhost '\/', 'archive' has no effect/)
    await put()
    assert.match(await run('queues', 'show', 'cache.a'), /\narchive +cold\n/)
    assert.doesNotMatch(await run('queues', 'show', 'cache.new'), /\narchive +cold\n/)
  })

  await context.test('operators locate, peek at and move the messages of a memory queue, which MQTT reaches too', async () => {
    const api = await ConnectorApi.login(node.process.httpPort)
    const channel = await channelAt(node)
    await channel.bindQueue('cache.new', 'amq.topic', 'plant.#')
    await publishNumbers(channel, 'cache.new', range(0, 3))
    const { client } = await RawClient.connect(node.process.port, 'sensor')
    client.send({ cmd: 'publish', topic: 'plant/temp', payload: '3', qos: 0, dup: false, retain: false })
    await until(async () => (await depthOf(channel, 'cache.new')) === 4)
    assert.match(JSON.stringify(await api.ask('GET', '/locations/amqp/cache.new')), /in the memory of node 1/)
    assert.equal(((await api.ask('GET', '/amqp/queues/cache.new/messages')) as { data: unknown[] }).data.length, 4)
    await run('queues', 'move', 'cache.new', 'cache.a')
    assert.deepEqual([await takeNumbers(channel, 'cache.a'), await depthOf(channel, 'cache.new')], [range(0, 4), 0])
  })

  await context.test('after a kill, temporary queues and spill files are gone, and other queues are empty', async () => {
    const before = await channelAt(node)
    await before.assertQueue('temporary', { durable: false, autoDelete: true })
    await before.bindQueue('cache.new', 'amq.direct', 'key')
    await publishNumbers(before, 'cache.a', [7])
    await publishBodies(before, 'cache.new', 0, 70 * PER_MIB)
    assert.notDeepEqual(spillFilesIn(directory), [])
    await node.process.kill()
    await node.restart()

    const channel = await channelAt(node)
    channel.publish('amq.direct', 'key', Buffer.from('8'))
    await channel.waitForConfirms()
    assert.deepEqual([await takeNumbers(channel, 'cache.a'), await takeNumbers(channel, 'cache.new')], [[7], [8]])
    assert.deepEqual(spillFilesIn(directory), [])
    await assert.rejects(channel.checkQueue('temporary'), /404/)
  })
})

test('three nodes', OPTIONS, async (context) => {
  const { cluster, brokers } = await startAmqpCluster(context, { settings: SETTINGS })
  const [home, other, third] = brokers

  await context.test('RPC adds no Raft entry', () => assertRpcAddsNoEntries(third, other, brokers))

  await context.test('a stalled subscriber blocks nobody', () => assertStalledSubscriberBlocksNobody(home, other, cluster.directoryOf(1)))

  for (const isRestarted of [true, false])
    await context.test(`the home is killed ${isRestarted ? 'and restarted' : 'for good'}`, async () => {
      const [temporary, durable, dead] = ['temporary', 'durable', 'dead'].map((name) => `${name}-${isRestarted}`) as [
        string,
        string,
        string,
      ]
      const declarer = await channelAt(home)
      await declarer.assertQueue(temporary, { durable: false, autoDelete: true })
      await declarer.assertQueue(durable, { ...IN_MEMORY, deadLetterExchange: '', deadLetterRoutingKey: dead })
      await declarer.assertQueue(dead)
      await declarer.bindQueue(durable, 'amq.direct', durable)
      const channel = await channelAt(other)
      const rejectNew = async (id: number): Promise<void> => {
        channel.publish('amq.direct', durable, Buffer.from(`${id}`))
        await channel.waitForConfirms()
        channel.reject((await channel.get(durable)) as Message, false)
        await until(async () => (await depthOf(channel, dead)) === id)
      }
      await rejectNew(1)
      await publishNumbers(channel, durable, range(10, 20))
      const cancelled = new Set<string>()
      for (const queue of [temporary, durable]) await channel.consume(queue, (message) => message === null && cancelled.add(queue))
      const unconfirmed = await (await connectAmqp(third)).createChannel()

      await home.process.kill()
      unconfirmed.sendToQueue(temporary, Buffer.from('dropped'))
      const pending = assert.rejects(publishNumbers(channel, temporary, [1]), /nacked/)
      if (isRestarted) await home.restart()
      await pending
      await until(() => cancelled.size === 2)
      await assert.rejects((await channelAt(third)).checkQueue(temporary), /404/)
      assert.equal(await depthOf(channel, durable), 0)
      await rejectNew(2)
      assert.deepEqual(await takeNumbers(channel, dead), [1, 2])
      assert.equal((await unconfirmed.assertQueue(temporary, { durable: false, autoDelete: true })).messageCount, 0)
    })
})

test('limits.disk_queue_max blocks the publishers of a broker-only node until its consumers have drained it', OPTIONS, async (context) => {
  const settings = [...SETTINGS, SMALL_BUDGET, 'limits.disk_queue_max=8MiB']
  const { brokers } = await startAmqpSplit(context, { settings }, { founders: ['meta'], joiners: ['engine'] })
  const [home, other] = brokers
  const consumer = await channelAt(home)
  await consumer.assertQueue('backlog', IN_MEMORY)
  await fillAndDrain(await connectAmqp(other), consumer, 'backlog')
  assert.match(home.process.stderr, /queues have reached limits.disk_queue_max \(8MiB\)/)

  await home.process.stop()
  const channel = await channelAt(other)
  assert.equal(await depthOf(channel, 'backlog'), 0, 'the queue has outlived the id of its home')
})

test('a small disk blocks publishers until consumers have freed it', OPTIONS, async (context) => {
  const disk = SmallDisk.mount(context, 96)
  if (disk === undefined) return context.skip('mounting a file system needs root')
  const node = await startAmqpNode(context, { directory: disk.directory, settings: [...SETTINGS, SMALL_BUDGET] })
  const consumer = await channelAt(node)
  await consumer.assertQueue('backlog', IN_MEMORY)
  await fillAndDrain(await connectAmqp(node), consumer, 'backlog')
})

test("spilled messages count towards their tenant's stored_bytes, and block no other tenant", OPTIONS, async (context) => {
  const fixture = await TenantFixture.start(context, { settings: [SMALL_BUDGET] })
  const connectTo = async (tenant: string, user: string): Promise<ChannelModel> => {
    const login = await fixture.createUser(tenant, user)
    return (await eventually(() => connect({ hostname: '127.0.0.1', port: fixture.at().ports.amqp, ...login }))).on('error', () => {})
  }
  await fixture.setTenant('small', { stored_bytes: '8MiB' })
  await fixture.setTenant('large')
  const neighbour = await openChannel(await connectTo('large', 'ann'))
  const [publisher, consumer] = [await connectTo('small', 'ann'), await openChannel(await connectTo('small', 'bob'))]
  for (const channel of [neighbour, consumer]) await channel.assertQueue('backlog', IN_MEMORY)
  await publishBodies(neighbour, 'backlog', 0, 16 * PER_MIB)

  const reasons: string[] = []
  await fillAndDrain(
    publisher.on('blocked', (reason) => reasons.push(reason)),
    consumer,
    'backlog',
  )
  assert.match(reasons[0] ?? '', /quota/)
  await fixture.at().api.ask('DELETE', '/tenants/small?confirm=small')
  await assertBodies(neighbour, 'backlog', 16 * PER_MIB)
  await eventually(async () => assert.equal(await metric(fixture.at().process, SPILLED), 0))
})
