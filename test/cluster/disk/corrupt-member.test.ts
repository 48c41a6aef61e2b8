// SPDX-License-Identifier: Apache-2.0
// A bit flips in a RocksDB table of a running member of a cluster, as docs/data/storage.md describes it under "Corruption".
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { flipBit, tablesIn } from '../../unit/runtime/rocksdb/sample-store.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { done } from '../operator-command.ts'
import { fetchText, metric } from '../process-figures.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import type { ServerProcess } from '../server-process.ts'

const SETTINGS = ['roles=meta,broker,engine', 'engine.stripes=1', 'meta.offset_groups=1', 'meta.data_groups=1']
const TOPICS = '[[topic]]\nfilter = "load/#"\nstorage = "rocksdb"\n'
/** Only a reader finds the corruption, until the scrubber is turned on. */
const CONFIG = `[engine]\nscrub_rate = 0\n${TOPICS}`
/** Incompressible, and large enough for a block of its own. Its log is in segments, so only the metadata has it in a table. */
const RETAINED = createHash('shake256', { outputLength: 20_000 }).update('retained').digest()
const ADVICE = /\d+\.sst.*robustmq ctl cluster rejoin/s
const READERS = 9

async function publish(port: number, name: string, count: number): Promise<Publisher> {
  const publisher = new Publisher(name, { qos: 1, window: 10, payloadBytes: 900 })
  await publisher.connect(port)
  await publisher.untilAcknowledged(count)
  publisher.stopping = true
  await publisher.untilAcknowledged(publisher.sent)
  publisher.destroy()
  return publisher
}

async function assertRetained({ port }: ServerProcess): Promise<void> {
  const { client } = await RawClient.connectPatiently(port, 'retained-reader')
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'kept/#', qos: 0 }] })
  await client.next('suback')
  assert.ok(RETAINED.equals((await client.next('publish')).payload as Buffer))
  client.destroy()
}

function flipBitIn(directory: string, marker: Buffer): void {
  const table = tablesIn(`${directory}/kv`).find((file) => readFileSync(file).includes(marker))
  assert.ok(table, 'a table has the marker')
  flipBit(table, (bytes) => bytes.indexOf(marker))
}

test('E6: a member with a corrupt table loses no message, leaves service, and is whole again after a rejoin', {
  timeout: 600_000,
}, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: SETTINGS, config: CONFIG })
  const { port } = cluster.process(1)
  const readers = Array.from({ length: READERS }, (_, at) => `reader ${at}`)
  for (const reader of readers) await subscribeAndLeave(port, reader, 1)
  const { client } = await RawClient.connect(port, 'retainer')
  client.send({ cmd: 'publish', topic: 'kept/value', payload: RETAINED, qos: 1, dup: false, retain: true, messageId: 1 })
  await client.next('puback')
  client.destroy()
  const publishers = [await publish(port, 'before', 300)]

  /** Each call resumes another session, which has all messages in its backlog. */
  const assertServes = async (node: number): Promise<readonly Buffer[]> => {
    const received = await readAll(cluster.process(node).port, readers.pop() as string, lastReached(publishers))
    assertDelivery(publishers, received, { qos: 1 })
    return received.map(({ payload }) => payload as Buffer)
  }
  const assertLeavesService = (node: number): Promise<void> =>
    eventually(async () => {
      const { status, text } = await fetchText(cluster.process(node), '/health/ready')
      assert.equal(status, 503)
      assert.match(text, ADVICE)
      assert.deepEqual(
        (await cluster.status(node)).flatMap(({ group, leader }) => (leader === node ? group : [])),
        [],
      )
    })
  const rejoin = async (node: number): Promise<void> => {
    const restartUntilReady = async (): Promise<void> => {
      const process = await cluster.spawn(node)
      await process.untilReady().catch(restartUntilReady)
    }
    await Promise.all([done(cluster.ctl('rejoin', String(node), '--timeout', '180s')), restartUntilReady()])
    await assertServes(node)
    await assertRetained(cluster.process(node))
    await cluster.process(node).reload(TOPICS)
    await eventually(async () => assert.ok((await metric(cluster.process(node), 'robustmq_engine_scrub_rounds_total')) > 0))
    assert.equal(await metric(cluster.process(node), 'robustmq_engine_damaged_places'), 0)
  }

  // A start turns RocksDB's own log into a table.
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).stop()))
  await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))
  const leader = await until(async () => (await cluster.status(1)).find(({ group }) => group === GROUP.log)?.leader || undefined)
  const [second, third] = cluster.nodes.filter((node) => node !== leader) as [number, number]

  await context.test('in the messages of a log that it leads, found by a reader', async () => {
    const payloads = await assertServes(third)
    flipBitIn(cluster.directoryOf(leader), (payloads[150] as Buffer).subarray(400, 416))
    await assertServes(leader)
    await assertLeavesService(leader)
    publishers.push(await publish(cluster.process(second).port, 'meanwhile', 20))
    for (const node of cluster.nodes) await assertServes(node)
    assert.equal(await metric(cluster.process(leader), 'robustmq_engine_blocked_readers'), 0)
    assert.doesNotMatch(cluster.process(leader).stderr, /remove the corrupt range/)
    assert.equal(await cluster.process(leader).stop(), 0)
    await rejoin(leader)
  })

  await context.test('in its metadata, found by the scrubber and then by a reader', async () => {
    const corrupt = cluster.process(second)
    flipBitIn(cluster.directoryOf(second), RETAINED.subarray(10_000, 10_016))
    await corrupt.reload(TOPICS)
    await assertLeavesService(second)
    await assert.rejects(assertRetained(corrupt), /the connection was closed/)
    // The node may also have ended by itself, if it has needed the row for anything else.
    await corrupt.stop()
    publishers.push(await publish(cluster.process(third).port, 'later', 20))
    for (const node of [leader, third]) {
      await assertServes(node)
      await assertRetained(cluster.process(node))
    }
    const refusing = await cluster.spawn(second)
    assert.equal(await refusing.exited, 1)
    assert.match(refusing.stderr, ADVICE)
    await rejoin(second)
  })
})
