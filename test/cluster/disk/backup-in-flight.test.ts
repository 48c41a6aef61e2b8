// SPDX-License-Identifier: Apache-2.0
// Work that is in flight during a backup, or that follows it, costs no message after the restore.

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { ID_HISTORY_KEY } from '#messaging'
import { META_RANGE, RestoredItem } from '#meta'
import { NodeClock, NodeDisk, readChunks } from '#runtime'
import { openStore } from '../../../roles/ports.ts'
import { isMetaKey } from '../../../roles/restore/stored-state.ts'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { SILENT } from '../../../roles/wiring/silent-logger.ts'
import { BackupWriter, decodePairs, encodePairs, headOf, readBackup } from '../../../src/backup/backup-format.ts'
import { connectAmqp, openChannel, startAmqpNode, startAmqpSplit } from '../amqp/amqp-nodes.ts'
import { eventually, until } from '../eventually.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

async function run(...words: readonly string[]): Promise<string> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
  return command.stdout
}

async function backUp(context: TestContext, { httpPort }: ServerProcess, directory: string): Promise<string> {
  const file = `${temporaryDirectory(context)}/backup`
  await run('ctl', 'backup', file, '--set', `data_path=${directory}`, '--set', `http_port=${httpPort}`)
  return file
}

async function restore(context: TestContext, file: string, ...words: readonly string[]): Promise<string> {
  const directory = temporaryDirectory(context)
  assert.doesNotMatch(await run('restore', file, '--set', `data_path=${directory}`, ...words), /warning/)
  return directory
}

/** Uses the packet ids from 1, and releases none. */
async function publish({ port }: ServerProcess, clientId: string, topics: readonly string[], payload: string, dup = false): Promise<void> {
  const { client } = await RawClient.connectPatiently(port, clientId, { clean: false })
  for (const [at, topic] of topics.entries()) {
    client.send({ cmd: 'publish', topic, payload, qos: 2, dup, retain: false, messageId: at + 1 })
    await client.next('pubrec')
  }
  await client.disconnect()
}

async function assertBacklog({ port }: ServerProcess, expected: readonly string[]): Promise<void> {
  const received = await readAll(port, 'reader', (all) => all.length >= expected.length)
  assert.deepEqual(received.map(({ topic, payload }) => `${topic} ${payload}`).sort(), expected)
}

test('QoS 2 packet ids that were unreleased in the backup carry new messages', async (context) => {
  const config = '[[topic]]\nfilter = "load/rocksdb"\nstorage = "rocksdb"\n'
  const topics = ['$delayed/1/load/delayed', 'load/rocksdb', 'load/segment']
  const directory = temporaryDirectory(context)
  const old = await ServerProcess.start({ directory, config, context })
  await subscribeAndLeave(old.port, 'reader', 1)
  await publish(old, 'sensor', topics, 'old')
  const file = await backUp(context, old, directory)

  const node = await ServerProcess.start({ directory: await restore(context, file), config, context })
  await publish(node, 'sensor', topics, 'new')
  await assertBacklog(
    node,
    ['delayed', 'rocksdb', 'segment'].flatMap((name) => [`load/${name} new`, `load/${name} old`]),
  )
})

test('a resent QoS 2 message is dropped only if the backup has the same one under its packet id', async (context) => {
  const directory = temporaryDirectory(context)
  const old = await ServerProcess.start({ directory, context })
  await subscribeAndLeave(old.port, 'reader', 1)
  for (const client of ['same', 'payload', 'topic']) await publish(old, client, ['load/a'], client)

  const node = await ServerProcess.start({ directory: await restore(context, await backUp(context, old, directory)), context })
  await publish(node, 'same', ['load/a'], 'same', true)
  await publish(node, 'payload', ['load/a'], 'other', true)
  await publish(node, 'topic', ['load/b'], 'topic', true)
  await assertBacklog(node, ['load/a other', 'load/a payload', 'load/a same', 'load/a topic', 'load/b topic'])
})

test('a subscriber that awaits PUBREL from the lost node is released before its packet id is reused', async (context) => {
  const directory = temporaryDirectory(context)
  const old = await ServerProcess.start({ directory, context })
  await subscribeAndLeave(old.port, 'reader', 2)
  const node = await ServerProcess.start({ directory: await restore(context, await backUp(context, old, directory)), context })

  const held = new Set([1, 200, 280])
  // The second connection gets more messages than there are released ids.
  for (const [count, unknownReleases] of [
    [1, 254],
    [300, 0],
  ] as const) {
    await publish(node, `sensor ${count}`, Array(count).fill('load/a'), 'new')
    const { client } = await RawClient.connectPatiently(node.port, 'reader', { clean: false })
    const seen = { count: 0, unknownReleases: 0 }
    await until(async () => {
      for (const { cmd, messageId = 0 } of await client.drain()) {
        if (cmd === 'publish') {
          assert.ok(!held.has(messageId), 'the client would discard the message')
          held.add(messageId)
          seen.count++
        } else if (!held.delete(messageId)) seen.unknownReleases++
        client.send({ cmd: cmd === 'publish' ? 'pubrec' : 'pubcomp', messageId })
      }
      return held.size === 1 && seen.count >= count
    })
    await client.drain()
    await client.disconnect()
    assert.deepEqual(seen, { count, unknownReleases })
  }
})

test('a Kafka producer id that was issued after the backup is not issued again', async (context) => {
  const idFrom = async ({ kafkaPort }: { readonly kafkaPort: number }): Promise<number> => {
    const producer = new WireProducer(await WireClient.connect(context, kafkaPort), 'orders')
    assert.equal(await producer.init(), 0)
    return producer.sender.producer
  }
  const directory = temporaryDirectory(context)
  const old = await startKafkaNode(context, { directory })
  const file = await backUp(context, old.process, directory)
  assert.notEqual(await idFrom(old), await idFrom(await startKafkaNode(context, { directory: await restore(context, file) })))
})

/** An image that has one part from `newer`, and the rest from `older`. `head` overrides fields of the older head. */
async function* mixedImage(older: string, newer: string, part: 'metadata' | 'segment files', head: object = {}): AsyncGenerator<Buffer> {
  const writer = new BackupWriter()
  for (const file of [older, newer]) {
    const isNewer = file === newer
    const keeps = ({ key }: { key: Buffer }): boolean => (part === 'metadata' && isMetaKey(key)) === isNewer
    let isKept = false
    for await (const { kind, bytes } of readBackup(readChunks(file))) {
      if (kind === 'file') isKept = JSON.parse(String(bytes)).path.startsWith(part === 'metadata' ? 'wal/' : 'segments/') === isNewer
      if (kind === 'head' && !isNewer) yield writer.start({ ...JSON.parse(String(bytes)), ...head })
      else if (kind === 'pairs') yield* writer.record(kind, encodePairs(decodePairs(bytes).filter(keeps)))
      else if (isKept || kind === 'contents') yield* writer.record(kind, bytes)
    }
  }
  yield writer.end()
}

test('a transform does not repeat the output of a record that the image had yet to apply', async (context) => {
  const config = '[[connector]]\nname = "copy"\ntype = "republish"\nfilter = "in"\ntopic = "load/out"\nstart = "earliest"\n'
  const directory = temporaryDirectory(context)
  const old = await ServerProcess.start({ directory, config, context })
  await subscribeAndLeave(old.port, 'reader', 1)
  await subscribeAndLeave(old.port, 'watcher', 1)
  const backUpAfter = async (payload: string): Promise<string> => {
    await publish(old, payload, ['in'], payload)
    await readAll(old.port, 'watcher', (all) => String(all.at(-1)?.payload) === payload)
    return await backUp(context, old, directory)
  }
  const file = `${temporaryDirectory(context)}/unapplied`
  const [older, newer] = [await backUpAfter('1'), await backUpAfter('2')]
  await writeFile(file, mixedImage(older, newer, 'segment files'))

  const node = await ServerProcess.start({ directory: await restore(context, file), config, context })
  await publish(node, '3', ['in'], '3')
  await assertBacklog(node, ['load/out 1', 'load/out 2', 'load/out 3'])

  // A meta node does not unpack the logs, and must keep the ids of both inputs and both outputs all the same.
  await writeFile(file, mixedImage(older, newer, 'segment files', await headOf(readChunks(newer))))
  const settings = ['roles=meta', 'meta_addrs=1=127.0.0.1:1228', 'cluster.secret=a_secret_of_this_test']
  const path = await restore(context, file, ...settings.flatMap((setting) => ['--set', setting]))
  const kv = await openStore({ clock: new NodeClock(), disk: await NodeDisk.open(path), logger: SILENT, crash: assert.ifError }, path)
  const history = new RestoredItem(GROUP.metadata, ID_HISTORY_KEY, DEFAULT_TENANT)
  for (const pair of await kv.scan(META_RANGE).finally(() => kv.close())) history.take(pair)
  const ends = Object.values<number>(JSON.parse(String(history.value))[0].ends)
  assert.equal(
    ends.reduce((sum, end) => sum + end),
    4,
  )
})

test("a subscription that is ahead of a follower's log skips no new message", async (context) => {
  const directory = temporaryDirectory(context)
  const old = await ServerProcess.start({ directory, context })
  const older = await backUp(context, old, directory)
  await publish(old, 'first', ['load/a'], 'not replicated')
  await subscribeAndLeave(old.port, 'reader', 1)
  const file = `${temporaryDirectory(context)}/lagging`
  const newer = await backUp(context, old, directory)
  // No repair expects this of a standalone node, so the verification must notice.
  await writeFile(file, mixedImage(older, newer, 'metadata'))
  assert.match(await run('restore', file, '--set', `data_path=${temporaryDirectory(context)}`), /ends at offset 0, but a cursor is at 1/)
  await writeFile(file, mixedImage(older, newer, 'metadata', { clusterId: 'cluster' }))

  const node = await ServerProcess.start({ directory: await restore(context, file), context })
  await publish(node, 'second', ['load/a'], 'new')
  await assertBacklog(node, ['load/a new'])
})

test('a collected backup has every message that is being dead-lettered from queue to queue', async (context) => {
  const queues = Array.from({ length: 8 }, (_, at) => `ring${at}`)
  const bodies = Array.from({ length: 200 }, (_, at) => `message ${at}`).sort()
  const settings = ['meta.data_groups=1']
  const { cluster, brokers } = await startAmqpSplit(context, { settings }, { founders: ['meta'], joiners: ['engine', 'engine'] })
  const channel = await openChannel(await connectAmqp(brokers[0]))
  for (const [at, queue] of queues.entries())
    await channel.assertQueue(queue, { deadLetterExchange: '', deadLetterRoutingKey: `ring${(at + 1) % queues.length}` })
  for (const [at, body] of bodies.entries()) channel.sendToQueue(`ring${at % queues.length}`, Buffer.from(body))
  await channel.waitForConfirms()
  await channel.prefetch(2)
  let rejected = 0
  let isStopped = false
  for (const queue of queues)
    await channel.consume(queue, (message) => {
      if (message === null || isStopped) return
      channel.reject(message, false)
      rejected++
    })
  await until(() => rejected > bodies.length)
  const file = await backUp(context, cluster.process(2), cluster.directoryOf(2))
  const afterBackup = rejected
  await until(() => rejected > afterBackup + bodies.length)
  isStopped = true

  const reader = await openChannel(await connectAmqp(await startAmqpNode(context, { directory: await restore(context, file) })))
  const received = new Set<string>()
  for (const queue of queues) await reader.consume(queue, (message) => received.add(String(message?.content)), { noAck: true })
  await eventually(() => assert.deepEqual([...received].sort(), bodies))
})
