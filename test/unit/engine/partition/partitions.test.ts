// SPDX-License-Identifier: Apache-2.0
// Partitions among a node's other logs: lookup, removal and retention.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import { RecordCursor } from '#contract/record/record-batch'
import { SimRandom } from '../../../sim/world/random.ts'
import { EngineNode } from '../engine-node.ts'
import { partitionOf, pass, produce, trim } from './partition-node.ts'

const SEGMENT = 2
const ROUND_MS = 60_000
const COMPACTION = { segmentMs: 0, segmentBytes: 0, lagMinMs: 10 * ROUND_MS, tombstoneMs: 0, dirtyRatioMin: 1 }

const create = (node: EngineNode, topic: string, index = 0): Promise<LogId> =>
  node.engine.defaultTenant.partitions.create(partitionOf(topic, index), undefined)

async function fill(node: EngineNode, log: LogId, batches: number): Promise<void> {
  for (let at = 0; at < batches; at++) {
    await produce(node, log, { count: 10, bytes: 100 })
    await node.flush()
  }
}

test('concurrent requests create a partition once, and it survives a restart', async () => {
  const node = await EngineNode.start()
  assert.equal(node.engine.defaultTenant.partitions.find(partitionOf('orders', 1)), undefined)
  const [log, again] = await Promise.all([create(node, 'orders', 1), create(node, 'orders', 1)])
  assert.deepEqual([again, await create(node, 'orders', 1)], [log, log])
  await produce(node, log, { count: 3 })
  const { engine } = await node.restart()
  const partition = partitionOf('orders', 1)
  assert.deepEqual(engine.defaultTenant.describe(log), { id: log, storage: 'segment', model: 'independent', topic: 'orders', partition })
  assert.deepEqual([engine.defaultTenant.partitions.find(partition), engine.defaultTenant.extent(log)], [log, { first: 0, end: 3 }])
  assert.deepEqual(engine.defaultTenant.partitions.replicaSetOf(log), { leader: 1, replicas: [1] })
  assert.equal(engine.defaultTenant.partitions.find(partitionOf('orders', 1, 'b')), undefined, 'a recreated topic has new logs')
})

test('a failed partition creation returns a retriable error, and the next call succeeds', async () => {
  const node = await EngineNode.start()
  node.meta.catalogue.failure = { error: new PlatformError(ERROR_CODES.notLeader, 'no leader'), isDone: false }
  await assert.rejects(create(node, 'orders'), { code: ERROR_CODES.notReady })
  node.meta.catalogue.failure = undefined
  await produce(node, await create(node, 'orders'))
})

test('partitions do not count against the logs of single topics, and no MQTT message is routed into one', async () => {
  const node = await EngineNode.start({ independentLogsMax: 1 })
  const partitions = [await create(node, 'orders', 0), await create(node, 'orders', 1)]
  const own = node.engine.defaultTenant.logOf('segment', 'orders', 'independent')
  assert.deepEqual([partitions.includes(own), node.engine.defaultTenant.describe(own)?.model], [false, 'independent'])
  assert.equal(node.engine.defaultTenant.logOf('segment', 'other', 'independent'), SEGMENT)
  assert.equal(node.engine.defaultTenant.describe(await create(node, 'orders', 2))?.partition?.index, 2)
})

test('subscribers and the list of topics see all partitions of a topic, and none of another', async () => {
  const node = await EngineNode.start()
  const logs = [await create(node, 'orders', 0), await create(node, 'orders', 1)]
  const other = await create(node, 'other')
  for (const log of [...logs, other]) await produce(node, log)
  const concerned = async (filter: string) =>
    (await node.engine.defaultTenant.register(filter)).map(({ log }) => log).filter((log) => log > SEGMENT)
  assert.deepEqual([await concerned('orders'), await concerned('orders/#'), await concerned('+')], [logs, logs, [...logs, other]])
  const { topics } = await node.engine.defaultTenant.topics.topicPage(undefined, 10, 'orders')
  assert.deepEqual(
    topics.map(({ log }) => log.partition?.index),
    [0, 1],
  )
})

test('deleting the stored messages of a topic leaves its partitions alone, and says so when there is nothing else', async () => {
  const node = await EngineNode.start()
  const log = await create(node, 'orders')
  await produce(node, log, { count: 2 })
  await node.write(SEGMENT, [{ topic: 'orders' }])
  await node.flush()
  assert.equal(await node.engine.defaultTenant.topics.deleteTopic('orders'), true)
  await assert.rejects(node.engine.defaultTenant.topics.deleteTopic('orders'), { code: ERROR_CODES.conflict })
  assert.deepEqual([await node.readAll(SEGMENT, ['orders']), node.engine.defaultTenant.extent(log)], [[], { first: 0, end: 2 }])
})

test('the observer is notified of new records in stored logs, and of removed partitions', async () => {
  const node = await EngineNode.start()
  const notified: string[] = []
  node.engine.defaultTenant.partitions.watch((log) =>
    notified.push(`${log} ${node.engine.defaultTenant.extent(log).end} ${node.engine.defaultTenant.describe(log)?.storage}`),
  )
  const log = await create(node, 'orders')
  await produce(node, log, { count: 4 })
  for (const stripe of [0, 1]) await node.write(stripe, [{ topic: 'a' }])
  await node.engine.defaultTenant.partitions.remove(partitionOf('orders', 0))
  await node.engine.defaultTenant.partitions.remove(partitionOf('orders', 0))
  assert.deepEqual(notified, [`${log} 4 segment`, '0 1 rocksdb', `${log} 4 undefined`])
  assert.deepEqual(
    [node.meta.catalogue.logs, node.groups.has(log), (await node.engine.defaultTenant.register('orders')).length],
    [[], false, 3],
  )
})

test('each partition has its own retention limits, and node and topic limits do not apply', async () => {
  const tight = { maxAgeMs: 1, maxBytes: 1 }
  const node = await EngineNode.start({ retention: { ...tight, intervalMs: ROUND_MS, topics: [{ filter: '#', ...tight }] } })
  const retentions = new Map<string, PartitionRetentionPolicy>([
    ['all', { maxAgeMs: 0, maxBytes: 0 }],
    ['young', { maxAgeMs: 1.5 * ROUND_MS, maxBytes: 0 }],
    ['small', { maxAgeMs: 0, maxBytes: 4_000 }],
  ])
  node.engine.defaultTenant.partitions.setRetentionLookup(({ topic }) => retentions.get(topic))
  const logs: LogId[] = []
  for (const topic of ['unknown', ...retentions.keys()]) logs.push(await create(node, topic))
  for (const log of logs) await fill(node, log, 10)
  const firsts = () => logs.map((log) => node.engine.defaultTenant.extent(log).first)
  await pass(node, ROUND_MS)
  assert.deepEqual(firsts(), [0, 0, 0, 60])
  await pass(node, ROUND_MS)
  assert.deepEqual(firsts(), [0, 0, 100, 60])
  retentions.set('all', { maxAgeMs: 0, maxBytes: 2_000 })
  await pass(node, ROUND_MS)
  assert.deepEqual(firsts(), [0, 80, 100, 60], 'a partition at rest follows a change of its limits')
  const { pairsRead } = node.kv
  await pass(node, ROUND_MS)
  assert.equal(node.kv.pairsRead, pairsRead, 'partitions at rest cost no read')
})

test('a size limit keeps at least that much payload and little more, however small the batches are', async () => {
  const maxBytes = 20_000
  const random = new SimRandom(1)
  let node = await EngineNode.start()
  const log = await create(node, 'orders')
  for (const bytesMax of [10, 1000, 10, 200]) {
    node = await node.restart()
    node.engine.defaultTenant.partitions.setRetentionLookup(() => ({ maxAgeMs: 0, maxBytes }))
    for (let written = 0; written < 2 * maxBytes; ) {
      const [count, bytes] = [random.range(1, 4), random.range(20, 20 + bytesMax)]
      await produce(node, log, { count, bytes })
      written += count * bytes
      if (random.range(0, 2) === 0) await node.flush()
    }
    await node.flush()
    await pass(node, ROUND_MS)
    const { batches } = await node.engine.defaultTenant.read({ log, from: 0, filters: ['#'], bytesMax: 1 << 20, asStored: true })
    const cursor = new RecordCursor()
    let payload = 0
    for (const batch of batches) for (cursor.reset(batch); cursor.next(); ) payload += cursor.end - cursor.payloadStart
    assert.ok(payload >= maxBytes && payload < 1.5 * maxBytes, `${payload} bytes are left of messages up to ${bytesMax} bytes`)
  }
})

test('a trim can fall inside a packed record, applies immediately and after a restart, and lets retention delete earlier records', async () => {
  const node = await EngineNode.start({ tailBytes: 0 })
  const log = await create(node, 'orders')
  await fill(node, log, 5)
  await assert.rejects(node.engine.defaultTenant.partitions.trim(log, 51), { code: ERROR_CODES.offsetOutOfRange })
  await trim(node, log, 25)
  await trim(node, log, 5)
  const seen = async ({ engine }: EngineNode) => {
    const { from, batches } = await engine.defaultTenant.read({ log, from: 0, filters: ['#'], bytesMax: 1 << 20, asStored: true })
    return [
      engine.defaultTenant.extent(log).first,
      await engine.defaultTenant.positionAt(log, 0),
      from,
      batches.reduce((sum, batch) => sum + batch.recordCount, 0),
    ]
  }
  assert.deepEqual(await seen(node), [25, 25, 25, 30])
  assert.deepEqual(await seen(await node.restart()), [25, 25, 25, 30], 'from the entries')
  await pass(node, ROUND_MS)
  assert.equal(node.group(log).compactedTo, 3, 'the entries of two records have gone, and the one that began the term')
  assert.deepEqual(await seen(node), [25, 25, 25, 30])
  assert.deepEqual(await seen(await node.restart()), [25, 25, 25, 30], 'from the store')
})

test('on low disk space the oldest partition with limits loses messages, but unlimited, compacted and exempt ones never do', async () => {
  const sizeBytes = 1 << 20
  let freeBytes = sizeBytes
  const disk = { space: async () => ({ freeBytes, sizeBytes }) }
  const node = await EngineNode.start({
    diskSpace: { disk, freeMinBytes: Number.POSITIVE_INFINITY, queueBytesMax: 0, reclaimLog: async () => {} },
  })
  const limited = { maxAgeMs: 100 * ROUND_MS, maxBytes: 0 }
  const retentions = new Map<string, PartitionRetentionPolicy>([
    ['all', { maxAgeMs: 0, maxBytes: 0 }],
    ['compacted', { ...limited, compaction: COMPACTION }],
    ['exempt', { ...limited, keepsOnLowDisk: true }],
    ['older', limited],
    ['newer', limited],
  ])
  node.engine.defaultTenant.partitions.setRetentionLookup(({ topic }) => retentions.get(topic))
  node.engine.defaultTenant.setHoldSource(async () => {})
  const logs: LogId[] = []
  for (const topic of ['unknown', ...retentions.keys()]) logs.push(await create(node, topic))
  for (const log of logs) await fill(node, log, 120)
  freeBytes = sizeBytes / 6
  await pass(node, 1_000)
  assert.deepEqual(node.engine.warnings(), [], 'the partitions with limits have not caused the shortage')
  await fill(node, logs.at(-1) as LogId, 20)
  await pass(node, 1_000)
  const [unknown, all, compacted, exempt, older = 0, newer] = logs.map((log) => node.engine.defaultTenant.extent(log).first)
  assert.deepEqual([unknown, all, compacted, exempt], [0, 0, 0, 0])
  assert.ok(older > 0 && (newer === 0 || older === 1200), `the oldest go first: ${older} and ${newer}`)
  assert.match(node.engine.warnings().join(), /lose their oldest unread messages/)
})
