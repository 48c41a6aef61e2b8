// SPDX-License-Identifier: Apache-2.0
// The packs of a log that is discarded with its engine stay readable in its successor.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LostLogs } from '#engine'
import { nameOfPartition } from '../../../../src/engine/catalogue/partition-name.ts'
import { partitionOf } from '../partition/partition-node.ts'
import { SECOND } from './archiving-node.ts'
import { ExternalLog, textsOf } from './intake/external-node.ts'

const PARTITION = partitionOf('orders', 0)

async function packAndLose(log: ExternalLog, texts: readonly string[], state?: 'stranded'): Promise<void> {
  const { node } = log
  await log.send(texts)
  await node.during(node.archives.packNow(10 * SECOND))
  await log.send(['unpacked'])
  const lost = new LostLogs(node.root)
  await lost.add({ id: log.id, storage: 'segment', topic: nameOfPartition(PARTITION), createdAtMs: 0 })
  if (state !== undefined) await lost.save({ ...((await lost.all()).get(log.id) ?? assert.fail('the log is lost')), state })
  await node.during(node.engine.defaultTenant.partitions.remove(PARTITION))
  await node.pass(20 * SECOND)
  if (state !== undefined) await node.during(node.engine.defaultTenant.partitions.create(PARTITION, undefined))
  log.id = node.engine.defaultTenant.partitions.find(PARTITION) ?? assert.fail('the partition has no successor')
}

test('a partition that is lost twice keeps its packed records and their offsets, until they are deleted', async () => {
  const log = await ExternalLog.partition()
  const { node } = log
  await packAndLose(log, textsOf(0, 3))
  await packAndLose(log, textsOf(3, 6))
  await log.send(textsOf(6, 7))
  await log.restart()
  await node.pass(20 * SECOND)
  assert.deepEqual([await log.read(), node.engine.defaultTenant.extent(log.id).end, node.archives.warnings()], [textsOf(0, 7), 7, []])

  await node.during(node.engine.defaultTenant.partitions.trim(log.id, 4))
  await node.pass(15 * SECOND)
  assert.deepEqual([await log.read(), node.cold.packs.length], [textsOf(4, 7), 1])
  await node.during(node.engine.defaultTenant.partitions.remove(PARTITION))
  await node.pass(130 * SECOND)
  assert.deepEqual([node.cold.packs, node.root.keys('lost-log/')], [[], []])
})

test('stranded packs are kept and reported, and the partition starts empty', async () => {
  const log = await ExternalLog.partition()
  const { node } = log
  await packAndLose(log, textsOf(0, 3), 'stranded')
  await log.send(['new'])
  assert.deepEqual([await log.read(), node.cold.packs.length], [['new'], 1])
  assert.match(node.archives.warnings().join(), /kept but not served/)
  for (const name of node.cold.packs) node.cold.objects.delete(name)
  await node.pass(61 * SECOND)
  assert.deepEqual(node.archives.warnings(), [])
})

test('rounds read neither the lost logs nor the pins again', async () => {
  const log = await ExternalLog.partition()
  const { node } = log
  await packAndLose(log, textsOf(0, 3))
  await log.send(['pinned'])
  await node.pass(20 * SECOND)
  // The sweepers read linearizably, once in each `delete_after`.
  const stale: unknown[] = []
  const range = node.root.range.bind(node.root)
  node.root.range = (request, options?: { readonly consistency?: string }) => {
    if (options?.consistency === 'stale') stale.push(String(request.gte))
    return range(request)
  }
  await node.pass(10 * SECOND)
  assert.deepEqual([stale, node.root.keys('lost-log/').length, node.archives.report()[0]?.pinnedEpochs], [[], 1, 1])
})
