// SPDX-License-Identifier: Apache-2.0
// A queue grows to several times the size of its nodes' disks and drains in order, through kills and outages of its S3 server.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ignoreFailure } from '#base/error'
import { listAllObjects } from '#contract/client/pack-listing'
import { depth } from '../../depth.ts'
import { openStore } from '../../unit/storage/open-archives.ts'
import { type AmqpNode, connectAmqp, endpointAt, openChannel, startAmqpNode } from '../amqp/amqp-nodes.ts'
import { range } from '../amqp/numbered-messages.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { SmallDisk } from '../disk/fault-disk.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchText } from '../process-figures.ts'
import { freePort } from '../server-process.ts'
import { startMinio } from '../sinks/message-servers.ts'
import { TcpGate } from '../tcp-gate.ts'
import { BODY_BYTES, consumeUntil, idOf, publishIds, takeIds } from './queued-bodies.ts'
import { tomlTable } from './real-stores.ts'

const MIB = 1024 * 1024
const DISK_MIB = depth(128, 1024)
const COUNT = (depth(4, 10) * DISK_MIB * MIB) / BODY_BYTES
const LONG = { timeoutMs: 1_800_000 }
const S3 = { type: 's3', bucket: 'plant', access_key: 'admin', secret_key: 'long-secret' }
const LIMITS = { pack_bytes: `${DISK_MIB / 64}MiB`, delete_after: '1s', timeout: '3s' }
const SETTINGS = ['engine.stripes=1', `admin.password=${PASSWORD}`]

interface Deployment {
  readonly nodes: readonly AmqpNode[]
  /** The node that leads the queue's log. */
  leader(): Promise<AmqpNode>
}

type Start = (context: TestContext, directories: readonly string[], config: string) => Promise<Deployment>

const standalone: Start = async (context, [directory = ''], config) => {
  const node = await startAmqpNode(context, { directory, config, settings: SETTINGS })
  return { nodes: [node], leader: async () => node }
}

const threeNodes: Start = async (context, directories, config) => {
  const ports = [await freePort(), await freePort(), await freePort()]
  const settingsOf = (id: number) => ['roles=meta,broker,engine', `amqp.port=${ports[id - 1]}`, `data_path=${directories[id - 1]}`]
  const cluster = await MetaCluster.start(context, { config, settings: SETTINGS, settingsOf })
  const nodes = ports.map(
    (port, at): AmqpNode => ({
      ...endpointAt(port),
      name: `node ${at + 1}`,
      get process() {
        return cluster.process(at + 1)
      },
      restart: async () => await (await cluster.spawn(at + 1)).untilReady(),
    }),
  )
  // The queue log is the newest group.
  const leader = async () => nodes[((await cluster.status(1)).toSorted((a, b) => a.group - b.group).at(-1)?.leader ?? 0) - 1]
  return { nodes, leader: () => until(leader) }
}

for (const [name, size, start] of [['one node', 1, standalone] as const, ['three nodes', 3, threeNodes] as const])
  test(`${(COUNT * BODY_BYTES) / MIB} MiB pass through a queue on ${name} with ${DISK_MIB} MiB of disk`, async (context) => {
    const directories = range(0, size).flatMap(() => SmallDisk.mount(context, DISK_MIB)?.directory ?? [])
    if (directories.length < size) return context.skip('mounting a file system needs root')
    const server = await startMinio(context)
    if (server === undefined) return
    const gate = await TcpGate.open(context, server.port)
    const store = openStore(context, { ...S3, url: `http://127.0.0.1:${server.port}` })
    const config = tomlTable('archive', { name: 'cold', ...S3, url: `http://127.0.0.1:${gate.port}`, ...LIMITS })
    const { nodes, leader } = await start(context, directories, config)
    const [first = assert.fail()] = nodes
    const channelAt = async (node = first) => await openChannel(await connectAmqp(node))
    const packs = async (): Promise<number> => {
      let count = 0
      for await (const object of listAllObjects(store, '')) count += Number(object.name.endsWith('.pack'))
      return count
    }
    const warnings = async (): Promise<string> => (await fetchText((await leader()).process, '/health/ready')).text
    /** Kills the leader once `isDue`, while `work` runs on another node if there is one, and repeats `work` after the restart. */
    const throughKill = async (work: (node: AmqpNode) => Promise<void>, isDue: () => boolean): Promise<void> => {
      const victim = await leader()
      const node = nodes.find((other) => other !== victim) ?? victim
      const interrupted = work(node).catch((error: unknown) => (error instanceof assert.AssertionError ? Promise.reject(error) : undefined))
      await Promise.race([until(isDue, LONG), interrupted])
      await victim.process.kill()
      await victim.restart()
      await interrupted
      await work(node)
    }

    let confirmed = 0
    let isBlocked = false
    /** Nothing consumes the queue yet, so its depth says where to continue. */
    const publishUpTo = async (end: number, node = first): Promise<void> => {
      const connection = await connectAmqp(node)
      connection.on('blocked', () => (isBlocked = true)).on('unblocked', () => (isBlocked = false))
      const channel = await openChannel(connection)
      const { messageCount } = await channel.checkQueue('large')
      assert.ok(messageCount >= confirmed, `${confirmed} messages were confirmed, and ${messageCount} are left`)
      await publishIds(channel, 'large', messageCount, end, { onConfirmed: (id) => (confirmed = Math.max(confirmed, id + 1)) })
    }
    let next = 0
    const consumeUpTo = async (end: number, node = first): Promise<void> => {
      if (next < end)
        await consumeUntil(await channelAt(node), 'large', (message) => {
          const id = idOf(message)
          assert.ok(id === next || (id < next && message.fields.redelivered), `got message ${id} in place of ${next}`)
          next = Math.max(next, id + 1)
          return next === end
        })
    }

    const setup = await channelAt()
    for (const queue of ['large', 'small']) await setup.assertQueue(queue)
    // On a full disk, a backlog of a quarter of a pack is archived too, and would then depend on the store.
    await publishIds(setup, 'small', 0, 20, { bytes: 1024 })
    await publishUpTo(COUNT / 32)
    const api = await ConnectorApi.login(first.process.httpPort)
    await api.ask('PUT', '/amqp/policies/deep', { pattern: '.*', definition: { archive: 'cold' } })

    await context.test('an existing queue grows beyond the disk, through a kill', async () => {
      await throughKill(
        (node) => publishUpTo((COUNT * 3) / 8, node),
        () => confirmed > COUNT / 4,
      )
      assert.ok((await packs()) > 16)
    })

    await context.test('an outage blocks the publisher when the disk is full, and other queues still drain', async () => {
      gate.close()
      const publishing = publishUpTo((COUNT * 5) / 8)
      publishing.catch(ignoreFailure)
      await until(async () => isBlocked && /an archive fails at writing/.test(await warnings()), LONG)
      assert.deepEqual(await takeIds(await channelAt(), 'small', 10), range(0, 10))
      gate.reopen()
      await publishing
      await throughKill(
        (node) => publishUpTo(COUNT, node),
        () => confirmed > (COUNT * 3) / 4,
      )
    })

    await context.test('during an outage, a consumer gets the head of the queue and then waits', async () => {
      gate.close()
      const consuming = consumeUpTo(COUNT / 4)
      await until(async () => next > 0 && /an archive fails at reading/.test(await warnings()))
      assert.deepEqual(await takeIds(await channelAt(), 'small', 10), range(10, 20))
      assert.ok(next < COUNT / 4)
      gate.reopen()
      await consuming
    })

    await context.test('everything drains in order, through a kill, and the packs disappear', async () => {
      await throughKill(
        (node) => consumeUpTo(COUNT, node),
        () => next > COUNT / 2,
      )
      assert.equal(next, COUNT)
      const channel = await channelAt()
      await eventually(async () => assert.equal((await channel.checkQueue('large')).messageCount, 0))
      await eventually(async () => assert.equal(await packs(), 0), { timeoutMs: 240_000, intervalMs: 500 })
    })
  })
