// SPDX-License-Identifier: Apache-2.0
// How queued messages are stored: reclaimed space, full disks, replica moves, backup and recovery.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import type { ConfirmChannel, Message } from 'amqplib'
import { ignoreFailure } from '#base/error'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { SmallDisk } from '../disk/fault-disk.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { RawClient } from '../raw-client.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { type AmqpEndpoint, connectAmqp, endpointAt, openChannel, startAmqpNode, startAmqpSplit } from './amqp-nodes.ts'

const MIB = 1024 * 1024
const BODY_BYTES = 32 * 1024
const SETTINGS = ['engine.stripes=1', 'engine.segment_bytes=1MiB', 'engine.retention.check_interval=1s', `admin.password=${PASSWORD}`]
const OPTIONS = { timeout: 300_000 }

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at)
/** Incompressible. */
const bodyOf = (id: number): Buffer => createHash('shake128', { outputLength: BODY_BYTES }).update(String(id)).digest()

async function channelAt(node: AmqpEndpoint, ...queues: readonly string[]): Promise<ConfirmChannel> {
  const channel = await openChannel(await connectAmqp(node))
  for (const queue of queues) await channel.assertQueue(queue)
  return channel
}

async function publish(channel: ConfirmChannel, queue: string, ids: readonly number[]): Promise<void> {
  for (const id of ids) channel.sendToQueue(queue, bodyOf(id), { messageId: String(id) })
  await channel.waitForConfirms()
}

/** Consumes and acknowledges the next messages, which must be these. */
async function assertNext(node: AmqpEndpoint, queue: string, ids: readonly number[]): Promise<void> {
  const channel = await channelAt(node)
  const received: Message[] = []
  await channel.prefetch(50)
  await channel.consume(queue, (message) => {
    if (message === null || received.length === ids.length) return
    received.push(message)
    channel.ack(message)
  })
  await until(() => received.length === ids.length, { what: () => `${received.length} of ${ids.length} messages from ${queue}` })
  await channel.close()
  assert.deepEqual(
    received.map(({ properties }) => Number(properties.messageId)),
    ids,
  )
  assert.ok(received.every(({ content }, at) => content.equals(bodyOf(ids[at] as number))))
}

/** Waits for leases to end, then empties the queue. */
async function assertContents(node: AmqpEndpoint, queue: string, ids: readonly number[]): Promise<void> {
  const channel = await channelAt(node)
  await eventually(async () => assert.equal((await channel.checkQueue(queue)).messageCount, ids.length))
  await assertNext(node, queue, ids)
  await publish(channel, queue, [-1])
  await assertNext(node, queue, [-1])
}

/** Passes 20 messages through the queue 'busy' for each one that stays in 'stalled'. */
async function churn(node: AmqpEndpoint, stalled: readonly number[]): Promise<void> {
  const channel = await channelAt(node, 'busy', 'stalled')
  for (const id of stalled) await Promise.all([publish(channel, 'stalled', [id]), publish(channel, 'busy', range(0, 20))])
  await assertNext(
    node,
    'busy',
    stalled.flatMap(() => range(0, 20)),
  )
}

/** Leaves the queue 'held' with message 0 leased, 1 acknowledged and 2 ready. */
async function holdOne(node: AmqpEndpoint): Promise<void> {
  const channel = await channelAt(node, 'held')
  await publish(channel, 'held', [0, 1, 2])
  assert.ok(await channel.get('held'))
  await assertNext(node, 'held', [1])
}

function fileBytes(directory: string): number {
  const logs = `${directory}/logs`
  const names = existsSync(logs) ? readdirSync(logs, { recursive: true, encoding: 'utf8' }) : []
  return names.reduce((sum, name) => sum + (statSync(`${logs}/${name}`, { throwIfNoEntry: false })?.size ?? 0), 0)
}

const untilReclaimed = (directories: readonly string[], bytesMax = 2 * MIB): Promise<void> =>
  eventually(() => {
    for (const directory of directories) assert.ok(fileBytes(directory) < bytesMax, `${directory} has ${fileBytes(directory)} bytes`)
  })

async function replicasAt(api: ConnectorApi) {
  const { data } = (await api.ask('GET', '/logs')) as { data: { node: number; bytes: number; topics: number; holdsQueues?: boolean }[] }
  return data.filter(({ holdsQueues }) => holdsQueues)
}

/** Makes consumers read this node's replica. The queue log is the newest group. */
const leadQueueLog = (cluster: MetaCluster, node: number): Promise<void> =>
  eventually(async () => {
    const { group = 0, leader = 0 } = (await cluster.status(node)).toSorted((a, b) => a.group - b.group).at(-1) ?? {}
    if (leader !== 0 && leader !== node) await cluster.admin(leader).transferLeadership(group, node).catch(ignoreFailure)
    assert.equal(leader, node)
  })

async function run(words: readonly string[], settings: readonly string[]): Promise<string> {
  const command = await ServerProcess.run([...words, ...settings.flatMap((setting) => ['--set', setting])])
  assert.equal(await command.exited, 0, command.stderr)
  return command.stdout
}

const ctl = ({ httpPort }: ServerProcess, ...words: readonly string[]): Promise<string> =>
  run(['ctl', ...words], [`http_port=${httpPort}`, ...SETTINGS])

async function restoreBackupOf(source: ServerProcess, context: Parameters<typeof startAmqpNode>[0]): Promise<AmqpEndpoint> {
  const [file, directory] = [`${temporaryDirectory(context)}/queues.backup`, temporaryDirectory(context)]
  await ctl(source, 'backup', file)
  await run(['restore', file], [`data_path=${directory}`])
  return await startAmqpNode(context, { directory, settings: SETTINGS })
}

test('one node with short retention and an archive', OPTIONS, async (context) => {
  const directory = temporaryDirectory(context)
  const archive = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${temporaryDirectory(context)}"\n`
  const config = `${archive}[[topic]]\nfilter = "$queue/#"\narchive = "cold"\nmax_age = "1s"\n`
  const settings = [...SETTINGS, 'engine.retention.max_age=1s', 'engine.retention.max_bytes=1MiB']
  const node = await startAmqpNode(context, { directory, settings, config })
  const api = await ConnectorApi.login(node.process.httpPort)
  assert.deepEqual(await replicasAt(api), [], 'no queue log exists before the first queue')

  await context.test('an unacknowledged message and a stalled queue pin no files', async () => {
    await holdOne(node)
    await churn(node, range(0, 30))
    await untilReclaimed([directory])
    assert.deepEqual(((await api.ask('GET', '/topics?filter=%24queue/%23')) as { data: unknown }).data, [])
  })

  await context.test('a backup has the exact contents, and ends leases', async (step) => {
    const restored = await restoreBackupOf(node.process, step)
    await assertContents(restored, 'stalled', range(0, 30))
    await assertContents(restored, 'held', [0, 2])
    await assertContents(restored, 'busy', [])
  })

  await context.test('a restore from the archive has empty, working queues and says so', async (step) => {
    const [file, target] = [`${temporaryDirectory(step)}/node.toml`, temporaryDirectory(step)]
    writeFileSync(file, config)
    await (await channelAt(node)).bindQueue('stalled', 'amq.direct', 'key')
    await ctl(node.process, 'archive', 'snapshot')
    const report = JSON.parse(await run(['ctl', 'archive', 'restore', file, '--output', 'json'], [`data_path=${target}`]))
    assert.equal(report.archivedMessages, 0)
    assert.match(report.missing.at(-1), /the queues start empty/)
    const restored = await startAmqpNode(step, { directory: target, settings, config })
    await restored.process.untilWritten('queue=stalled')
    const channel = await channelAt(restored)
    channel.publish('amq.direct', 'key', bodyOf(7), { messageId: '7' })
    await channel.waitForConfirms()
    await assertContents(restored, 'stalled', [7])
  })

  await context.test('relocated messages survive a crash, and purged and deleted queues leave nothing', async () => {
    await node.process.kill()
    await node.restart()
    await assertNext(node, 'stalled', range(0, 20))
    const channel = await channelAt(node)
    await publish(channel, 'busy', range(0, 100))
    await channel.purgeQueue('busy')
    for (const queue of ['stalled', 'held']) await channel.deleteQueue(queue)
    await untilReclaimed([directory])
    await eventually(async () =>
      assert.deepEqual(
        (await replicasAt(api)).map(({ bytes, topics }) => ({ bytes, topics })),
        [{ bytes: 0, topics: 1 }],
      ),
    )
  })
})

test('split roles with a spare engine', OPTIONS, async (context) => {
  const layout = { founders: ['meta'], joiners: ['engine', 'engine', 'engine'] }
  const { cluster, nodes, brokers } = await startAmqpSplit(context, { settings: SETTINGS }, layout)
  const [broker, other] = brokers
  const api = await ConnectorApi.login(broker.process.httpPort)
  const directoriesOf = (...ids: readonly number[]): readonly string[] => ids.map((id) => cluster.directoryOf(id))
  const { client: subscriber } = await RawClient.connectPatiently(other.process.port, 'everything')
  subscriber.send({ cmd: 'subscribe', messageId: 1, subscriptions: ['#', '$queue/#'].map((topic) => ({ topic, qos: 1 })) })
  await subscriber.next('suback')

  await context.test('every replica reclaims space, and MQTT sees no queued message', async () => {
    await holdOne(other)
    await churn(broker, range(0, 10))
    await untilReclaimed(directoriesOf(2, 3, 4))
    subscriber.send({ cmd: 'publish', topic: 'marker', payload: '', qos: 0, dup: false, retain: false })
    assert.equal((await subscriber.next('publish')).topic, 'marker')
  })

  await context.test('a replica that was down gets relocated messages in a snapshot', async () => {
    await cluster.process(4).kill()
    await churn(broker, range(10, 25))
    await untilReclaimed(directoriesOf(2, 3), 5 * MIB)
    await nodes[3]?.restart()
    await cluster.process(4).untilWritten('received a snapshot')
    await leadQueueLog(cluster, 4)
    await assertNext(broker, 'stalled', range(0, 12))
  })

  await context.test('a new engine takes over from a drained one', async () => {
    const joiner = await cluster.spawnJoiner(5, 1, ['roles=engine'])
    await cluster.mustCtl('add', '5', cluster.addressOf(5))
    await joiner.untilReady()
    await cluster.mustCtl('drain', '2', '--timeout', '120s')
    await eventually(async () => assert.deepEqual((await replicasAt(api)).map(({ node }) => node).sort(), [3, 4, 5]))
    await leadQueueLog(cluster, 5)
    await assertNext(broker, 'stalled', range(12, 20))
    await churn(broker, range(25, 30))
    await untilReclaimed(directoriesOf(3, 4, 5))
  })

  await context.test('a collected backup has the exact contents', async (step) => {
    await publish(await channelAt(broker), 'stalled', range(30, 100))
    const restored = await restoreBackupOf(broker.process, step)
    await assertContents(restored, 'stalled', range(20, 100))
    await assertContents(restored, 'held', [0, 2])
  })
})

/** Publishes until `isBlocked`, then consumes everything, including the publish that was blocked. */
async function fillAndDrain(node: AmqpEndpoint, isBlocked: () => boolean | Promise<boolean>): Promise<void> {
  await holdOne(node)
  const channel = await channelAt(node, 'backlog')
  let sent = 0
  let isStopped = false
  const publishing = (async () => {
    while (!isStopped) {
      sent += 10
      await publish(channel, 'backlog', range(sent - 10, sent))
    }
  })()
  await Promise.race([publishing, until(isBlocked)])
  isStopped = true
  const blocked = publish(channel, 'backlog', range(sent, sent + 10))
  await Promise.all([assertNext(node, 'backlog', range(0, sent + 10)), publishing, blocked])
  await assertContents(node, 'backlog', [])
}

test('a full disk blocks publishers until consumers have freed it', OPTIONS, async (context) => {
  const disk = SmallDisk.mount(context, 96)
  if (disk === undefined) return context.skip('mounting a file system needs root')
  const node = await startAmqpNode(context, { directory: disk.directory, settings: SETTINGS })
  await fillAndDrain(node, () => /publishers to queues are blocked/.test(node.process.stderr))
  await untilReclaimed([disk.directory])

  await context.test('the same holds when another program has filled the disk', async () => {
    await publish(await channelAt(node), 'backlog', range(0, 1000))
    disk.fill()
    await assertContents(node, 'backlog', range(0, 1000))
  })
})

test('three nodes, two of them with small disks', OPTIONS, async (context) => {
  const disks = [SmallDisk.mount(context, 128), SmallDisk.mount(context, 128)].flatMap((disk) => disk?.directory ?? [])
  if (disks.length === 0) return context.skip('mounting a file system needs root')
  const node = endpointAt(await freePort())
  const settings = [...SETTINGS, 'roles=meta,broker,engine']
  const cluster = await MetaCluster.start(context, {
    settings,
    settingsOf: (id) => [id === 1 ? `amqp.port=${node.amqpPort}` : `data_path=${disks[id - 2]}`],
  })

  await context.test('full followers block publishers, but not consumers', async () => {
    await channelAt(node, 'backlog')
    await cluster.mustCtl('transfer', '1')
    const health = async (): Promise<string> => await (await fetch(`http://127.0.0.1:${cluster.process(1).httpPort}/health/ready`)).text()
    await fillAndDrain(node, async () => /publishers are blocked, because node [23] has no more disk space/.test(await health()))
    await untilReclaimed([cluster.directoryOf(1), ...disks])
  })

  await context.test('recover keeps the queues of a sole survivor', async () => {
    await cluster.process(3).stop()
    await churn(node, range(0, 10))
    await Promise.all([1, 2].map((id) => cluster.process(id).kill()))
    const addresses = cluster.nodes.map((id) => `${id}=${cluster.addressOf(id)}`).join()
    const own = ['node_id=1', `data_path=${cluster.directoryOf(1)}`, `grpc_port=${cluster.addressOf(1).split(':')[1]}`]
    await run(['recover'], [...settings, ...own, `meta_addrs=${addresses}`, 'cluster.secret=a_secret_of_this_test'])
    await (await cluster.spawn(1)).untilReady()
    await assertContents(node, 'stalled', range(0, 10))
    await assertContents(node, 'held', [0, 2])
    await assertContents(node, 'busy', [])
  })
})

test('another program fills the disk of the leader: publishers continue, and it catches up later', OPTIONS, async (context) => {
  const disk = SmallDisk.mount(context, 256)
  if (disk === undefined) return context.skip('mounting a file system needs root')
  const [healthy, full] = [endpointAt(await freePort()), endpointAt(await freePort())]
  const cluster = await MetaCluster.start(context, {
    settings: [...SETTINGS, 'roles=meta,broker,engine'],
    settingsOf: (id) =>
      [[`amqp.port=${healthy.amqpPort}`], [], [`amqp.port=${full.amqpPort}`, `data_path=${disk.directory}`]][id - 1] ?? [],
  })
  const channel = await channelAt(healthy, 'backlog')
  await cluster.mustCtl('transfer', '3')
  await publish(channel, 'backlog', range(0, 10))

  disk.fill()
  await publish(channel, 'backlog', range(10, 20))
  await cluster.process(3).untilWritten('clients are disconnected and refused')
  await publish(channel, 'backlog', range(20, 30))
  // Also takes the reserve that the node has released.
  disk.fill()
  await publish(channel, 'backlog', range(30, 40))

  disk.clear()
  await cluster.process(3).untilWritten('this node reaches the metadata again')
  await leadQueueLog(cluster, 3)
  await eventually(() => channelAt(full).then((opened) => opened.close()))
  await assertContents(full, 'backlog', range(0, 40))
})

test(
  'the queue budget of one engine blocks the publishers of a broker, and dead letters still drain the queues',
  OPTIONS,
  async (context) => {
    const layout = { founders: ['meta'], joiners: ['engine', 'engine', 'engine'] }
    const { cluster, brokers } = await startAmqpSplit(context, { settings: SETTINGS }, layout)
    const [broker, other] = brokers
    const worker = await channelAt(other, 'work')
    await worker.assertQueue('waiting', { deadLetterExchange: '', deadLetterRoutingKey: 'work' })
    await cluster.process(4).stop()
    await (await cluster.spawnJoiner(4, 1, ['roles=engine', 'limits.disk_queue_max=2MiB'])).untilReady()
    await leadQueueLog(cluster, 2)

    const connection = await connectAmqp(broker)
    const events: string[] = []
    connection.on('blocked', (reason) => events.push(reason)).on('unblocked', () => events.push('unblocked'))
    const channel = await openChannel(connection)
    await publish(channel, 'waiting', range(0, 100))
    let sent = 100
    const publishing = (async () => {
      while (events.length === 0) await publish(channel, 'waiting', [sent++])
    })()
    await until(() => events.length > 0)
    assert.deepEqual(events, ['low on disk'])
    await cluster.process(4).untilWritten('queues have reached limits.disk_queue_max (2MiB)')

    await worker.consume('waiting', (message) => message && worker.reject(message, false))
    await Promise.all([assertNext(other, 'work', range(0, sent)), publishing])
    await until(() => events.includes('unblocked'))
  },
)
