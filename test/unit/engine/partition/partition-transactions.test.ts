// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import type { PackedFields } from '#contract/record/packed-record'
import { keysOfKind } from '../../../../src/engine/log/store/key-layout.ts'
import { ArchivingNode, SECOND } from '../archive/archiving-node.ts'
import { recordsOf, settled } from '../engine-node.ts'
import { JsonFormat, packedBatch } from '../packed-samples.ts'
import { partitionOf } from './partition-node.ts'

const compacted = (tombstoneMs: number) => ({ compaction: { segmentMs: 0, segmentBytes: 0, lagMinMs: 0, tombstoneMs, dirtyRatioMin: 0 } })

async function setUp(policy: Partial<PartitionRetentionPolicy> = {}, isArchived = false) {
  const node = await ArchivingNode.start(isArchived ? [{ filter: 't', archive: 'cold', keepLocal: SECOND }] : [])
  node.engine.useFormat(new JsonFormat())
  node.engine.defaultTenant.partitions.setRetentionLookup(() => ({ maxAgeMs: 0, maxBytes: 0, ...policy }))
  const log = await node.engine.defaultTenant.partitions.create(partitionOf('t', 0), undefined)
  await node.pass(SECOND)
  const append = async (text: string, fields: Partial<PackedFields> = {}) => {
    const answer = node.node.append(log, packedBatch('t', [text], fields))
    await node.pass(1)
    const { outcome } = answer
    return outcome?.kind === 'appended' ? outcome.basePosition : outcome?.kind === 'rejected' && outcome.reason
  }
  const read = (asStored: true | 'stable', from = 0) =>
    node.during(node.engine.defaultTenant.read({ log, from, filters: ['t'], bytesMax: 1 << 20, asStored }))
  return {
    ...{ node, log, append, read },
    begin: (producer: number, epoch = 0, token = 0) =>
      node.during(node.engine.defaultTenant.partitions.beginTransaction(log, producer, epoch, token)),
    end: (producer: number, isCommit: boolean, epoch = 0, coordinatorEpoch = 0) =>
      node.during(node.engine.defaultTenant.partitions.endTransaction(log, { producer, epoch, coordinatorEpoch, isCommit })),
    send: (producer: number, text: string, firstSequence = 0, producerEpoch = 0) =>
      append(text, { producer, producerEpoch, firstSequence, transaction: 'data' }),
    values: async () => (await node.read(log, ['t'])).map(({ payload }) => payload),
    stored: async () => recordsOf((await read(true)).batches).map(({ position }) => position),
  }
}

test('readers stop at the oldest open transaction and skip aborted records, also after a restart', async () => {
  const { node, log, begin, end, send, append, values, read, stored } = await setUp()
  const events: string[] = []
  node.engine.defaultTenant.attach({
    onCommitted: (_log, { basePosition }) => void events.push(`live ${basePosition}`),
    onDeferred: (_log, from) => void events.push(`read ${from} to ${node.engine.defaultTenant.extent(log).end}`),
  })
  await node.engine.defaultTenant.register('t')
  await begin(1)
  await begin(2)
  assert.deepEqual([await append('=a'), await send(1, '=aborted'), await append('=b'), await send(2, '=c')], [0, 1, 2, 3])
  assert.deepEqual(node.engine.defaultTenant.partitions.offsetsOf(log), { first: 0, stableEnd: 1, end: 4 })
  assert.equal(node.engine.defaultTenant.heldBack(log), 3)
  assert.deepEqual((await node.engine.defaultTenant.register('t')).at(-1), { log, position: 1 })
  assert.equal(await node.engine.defaultTenant.positionAt(log, 1e12), 1)
  await end(1, false)
  assert.deepEqual(events, ['live 0', 'read 1 to 3'])
  assert.deepEqual(await values(), ['a', 'b'])
  assert.deepEqual(
    recordsOf(await node.during(node.engine.defaultTenant.fetch(log, [0, 1, 2, 3, 4]))).map(({ payload }) => payload),
    ['a', 'b'],
  )

  await node.restart()
  node.engine.useFormat(new JsonFormat())
  const { next, aborted } = await read('stable')
  assert.deepEqual([next, aborted], [3, [{ producer: 1, first: 1, last: 4 }]])
  assert.deepEqual(
    node.engine.defaultTenant.partitions.openTransactions().map(({ producer, first }) => [producer, first]),
    [[2, 3]],
  )
  await end(2, true)
  assert.deepEqual(await values(), ['a', 'b', 'c'])
  assert.deepEqual(await stored(), [0, 1, 2, 3, 4, 5])
})

test('late batches, delayed markers and fenced epochs change nothing', async () => {
  const { node, log, begin, end, send, append, values, stored } = await setUp()
  assert.equal(await send(1, '=early'), 'transaction-state')
  await begin(1, 0, 2)
  assert.deepEqual([await send(1, '=a'), await append('=plain', { producer: 1, firstSequence: 1 })], [0, 'transaction-state'])
  const ending = node.engine.defaultTenant.partitions.endTransaction(log, { producer: 1, epoch: 0, coordinatorEpoch: 3, isCommit: true })
  await settled()
  assert.deepEqual([await send(1, '=behind the marker', 1), await ending], ['transaction-state', 'done'])
  assert.deepEqual([await send(1, '=a'), await end(1, true, 0, 3), await begin(1, 0, 2)], [0, 'done', 'coordinator-epoch'])

  await begin(1, 0, 4)
  await send(1, '=aborted', 1)
  assert.deepEqual([await end(1, true, 0, 3), await end(1, false, 1, 5)], ['coordinator-epoch', 'done'])
  assert.deepEqual([await send(1, '=fenced', 2), await begin(1, 0, 6)], ['producer-epoch', 'producer-epoch'])
  assert.deepEqual([await values(), await stored()], [['a'], [0, 1, 2, 3]])
})

test('a new epoch aborts what the previous one left open, even if the coordinator epoch went back', async () => {
  const { begin, end, send, values } = await setUp()
  await begin(1, 0, 100)
  await send(1, '=forgotten')
  await begin(1, 1, 2)
  await send(1, '=a', 0, 1)
  await end(1, true, 1, 3)
  assert.deepEqual(await values(), ['a'])
})

test('a log that was restored without a marker does not commit those records with a later transaction', async () => {
  const { begin, end, send, values } = await setUp()
  await begin(1, 0, 2)
  await send(1, '=before a later begin')
  await begin(1, 0, 4)
  await send(1, '=a', 1)
  await end(1, true, 0, 5)
  await begin(1, 0, 6)
  await send(1, '=before a later commit', 2)
  await end(1, true, 0, 9)
  assert.deepEqual([await values(), await begin(1, 0, 8)], [['a'], 'coordinator-epoch'])
})

test('aborted and undecided values replace nothing in a compacted partition', async () => {
  const { node, begin, end, send, values, stored } = await setUp(compacted(60 * SECOND))
  for (const [sequence, text] of ['k=old', 'k=committed', 'k=aborted'].entries()) {
    await begin(1)
    await send(1, text, sequence)
    await end(1, sequence < 2)
  }
  await node.pass(100)
  await begin(1)
  await send(1, 'k=open', 3)
  await node.pass(3 * SECOND)
  assert.deepEqual([await values(), await stored()], [['committed'], [2, 5, 6]])
  await end(1, true)
  await node.pass(3 * SECOND)
  assert.deepEqual([await values(), await stored()], [['open'], [5, 6, 7]])
})

test('abort markers and their index rows expire like tombstones, except the last record of the log', async () => {
  const { node, log, begin, end, send, append, values, stored } = await setUp(compacted(5 * SECOND))
  const abortedRows = async () => (await node.node.kv.scan(keysOfKind(log, 'v'))).length - 2
  await append('k=committed')
  for (const sequence of [0, 1, 2]) {
    await begin(1)
    await send(1, 'k=aborted', sequence)
    await end(1, false)
  }
  await node.pass(3 * SECOND)
  assert.deepEqual([await stored(), await abortedRows()], [[0, 2, 4, 6], 3])
  await node.pass(6 * SECOND)
  assert.deepEqual([await stored(), await abortedRows()], [[0, 6], 1])
  await append('l=later')
  await node.pass(9 * SECOND)
  assert.deepEqual([await values(), await stored(), await abortedRows()], [['committed', 'later'], [0, 7], 0])
})

test('archives get only committed messages, and retention then prunes the index', async () => {
  const { node, log, begin, end, send, append, values } = await setUp({ maxAgeMs: SECOND }, true)
  const rowCount = async () => (await node.node.kv.scan(keysOfKind(log, 'v'))).length
  await append('=a')
  const beganMs = node.node.clock.nowMs
  await begin(1)
  await send(1, '=aborted')
  await append('=b')
  await node.pass(10 * SECOND)
  assert.deepEqual([node.archives.report()[0]?.records, await values()], [1, ['a']])
  assert.equal(node.archives.report()[0]?.waitingSinceMs, beganMs, 'the backlog includes what the transaction holds back')
  await assert.rejects(node.during(node.archives.packNow(1)), /open Kafka transaction in topic 't'/)
  await end(1, false)
  assert.deepEqual([await values(), await rowCount()], [['a', 'b'], 3])
  await node.pass(10 * SECOND)
  assert.equal(node.localBytes(log), 0)
  await append('=c')
  await node.pass(2 * SECOND)
  assert.deepEqual([await values(), await rowCount()], [['a', 'b', 'c'], 2])
})

test('an aborted record that gets no pack does not move the log start past a consumer', async () => {
  const { node, log, begin, end, send, values } = await setUp({ maxAgeMs: SECOND }, true)
  await begin(1)
  await send(1, '=aborted')
  await node.pass(5 * SECOND)
  await begin(2)
  await send(2, '=a')
  await end(1, false)
  await node.pass(70 * SECOND)
  assert.deepEqual(node.engine.defaultTenant.partitions.offsetsOf(log), { first: 0, stableEnd: 1, end: 3 })
  await end(2, true)
  assert.deepEqual(await values(), ['a'])
})

test('records that survive a trim inside an open transaction stay hidden', async () => {
  const { node, log, begin, end, send, append, values } = await setUp()
  await begin(1)
  for (const sequence of [0, 1]) await send(1, '=aborted', sequence)
  await append('=a')
  await node.during(node.engine.defaultTenant.partitions.trim(log, 1))
  assert.deepEqual([node.engine.defaultTenant.partitions.offsetsOf(log), await values()], [{ first: 1, stableEnd: 1, end: 3 }, []])
  await end(1, false)
  assert.deepEqual(await values(), ['a'])
})

test('a partition refuses transactions beyond its limit, even if they begin together', async () => {
  const { node, log, begin, end } = await setUp()
  const beginning = Array.from({ length: 5001 }, (_, at) => node.engine.defaultTenant.partitions.beginTransaction(log, at + 1, 0, 0))
  assert.equal((await node.during(Promise.all(beginning))).indexOf('limit'), 5000)
  assert.deepEqual([await begin(1), await end(1, true), await begin(5001), await begin(1)], ['done', 'done', 'done', 'limit'])
})
