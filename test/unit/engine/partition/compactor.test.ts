// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogId } from '#contract/client/engine-client'
import type { PackedFormat } from '#contract/client/partition-client'
import { keysOfLog } from '../../../../src/engine/log/store/key-layout.ts'
import { EngineNode } from '../engine-node.ts'
import { JsonFormat } from '../packed-samples.ts'
import { partitionOf, pass, produce } from './partition-node.ts'

const ROUND_MS = 60_000
const COMPACTION = { segmentMs: 0, segmentBytes: 0, lagMinMs: 0, tombstoneMs: 0, dirtyRatioMin: 0 }

/** Partitions 0 and 1 of a topic, each with six messages of one key. Only the first is to be compacted. */
async function started(format: PackedFormat = new JsonFormat()): Promise<{ node: EngineNode; logs: readonly [LogId, LogId] }> {
  const node = await EngineNode.start()
  const { engine } = node
  engine.useFormat(format)
  engine.defaultTenant.partitions.setRetentionLookup(({ index }) => ({
    maxAgeMs: 0,
    maxBytes: 0,
    compaction: index === 0 ? COMPACTION : undefined,
  }))
  const create = (index: number): Promise<LogId> => engine.defaultTenant.partitions.create(partitionOf('t', index), undefined)
  const logs = [await create(0), await create(1)] as const
  for (const log of [...logs, ...logs]) await produce(node, log, { count: 3 })
  await node.flush()
  return { node, logs }
}

const positionsIn = async (node: EngineNode, log: LogId): Promise<number[]> =>
  (await node.readAll(log, ['t'])).map(({ position }) => position)

test('a retention round compacts the partitions configured for it, and readers see the result', async () => {
  const { node, logs } = await started()
  assert.equal((await positionsIn(node, logs[0])).length, 6)
  await pass(node, ROUND_MS)
  assert.deepEqual(await positionsIn(node, logs[0]), [5])
  assert.equal((await positionsIn(node, logs[1])).length, 6)
  assert.equal(node.engine.defaultTenant.partitions.bytesOf(logs[0]) < node.engine.defaultTenant.partitions.bytesOf(logs[1]), true)
  const { batches } = await node.engine.defaultTenant.readKey({ log: logs[1], topic: 't', key: Buffer.from('k'), from: 2, bytesMax: 1000 })
  assert.deepEqual(
    batches.map(({ recordCount }) => recordCount),
    [1, 3],
  )
})

/** A format that runs a callback when it first inspects a record. */
function interrupted(happen: () => void): PackedFormat {
  const format = new JsonFormat()
  let hasHappened = false
  return {
    unpack: (log, batch) => format.unpack(log, batch),
    encodeMarker: () => format.encodeMarker(),
    compact: (payload, keeps) => {
      if (!hasHappened) happen()
      hasHappened = true
      return format.compact(payload, keeps)
    },
  }
}

test('a pass ends when the partition is not to be compacted any more', async () => {
  const { node, logs } = await started(
    interrupted(() => node.engine.defaultTenant.partitions.setRetentionLookup(() => ({ maxAgeMs: 0, maxBytes: 0 }))),
  )
  await pass(node, ROUND_MS)
  assert.equal((await positionsIn(node, logs[0])).length, 6)
})

test('a partition that is removed during a pass leaves nothing behind', async () => {
  let removed: Promise<void> | undefined
  const { node, logs } = await started(
    interrupted(() => {
      removed = node.engine.defaultTenant.partitions.remove(partitionOf('t', 0))
    }),
  )
  await pass(node, ROUND_MS)
  assert.ok(removed)
  await removed
  await pass(node, ROUND_MS)
  assert.deepEqual(await node.kv.scan(keysOfLog(logs[0])), [])
  assert.deepEqual(node.crashes, [])
})
