// SPDX-License-Identifier: Apache-2.0
// A partition that has both packs and key compaction. A consumer that rebuilds its table must get exactly the live keys.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicRow } from '#base/config/topic-table'
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import { RecordCursor } from '#contract/record/record-batch'
import { JsonFormat, packedBatch } from '../packed-samples.ts'
import { partitionOf } from '../partition/partition-node.ts'
import { ArchivingNode, SECOND } from './archiving-node.ts'

const ARCHIVED: TopicRow = { filter: 't', archive: 'cold', keepLocal: SECOND }
const DELETE: PartitionRetentionPolicy = { maxAgeMs: 0, maxBytes: 0 }
const COMPACT: PartitionRetentionPolicy = {
  ...DELETE,
  compaction: { segmentMs: 0, segmentBytes: 0, lagMinMs: 0, tombstoneMs: 0, dirtyRatioMin: 0 },
}

async function setUp(tables: readonly TopicRow[], initial: PartitionRetentionPolicy) {
  const node = await ArchivingNode.start(tables)
  const setPolicy = (policy: PartitionRetentionPolicy): void => node.engine.defaultTenant.partitions.setRetentionLookup(() => policy)
  node.engine.useFormat(new JsonFormat())
  setPolicy(initial)
  const log = await node.engine.defaultTenant.partitions.create(partitionOf('t', 0), undefined)
  await node.pass(SECOND)
  /** Writes the messages, and leaves time for archiving, compaction and the expiry of tombstones. */
  const send = async (...texts: readonly string[]): Promise<void> => {
    for (const text of texts) node.node.append(log, packedBatch('t', [text]))
    await node.pass(SECOND)
    await node.during(node.archives.packNow(10 * SECOND))
    await node.pass(5 * SECOND)
  }
  const messages = async (): Promise<readonly (readonly [string, string | null])[]> => {
    const all: [string, string | null][] = []
    const cursor = new RecordCursor()
    for (let page = { next: node.engine.defaultTenant.extent(log).first, atEnd: false }; !page.atEnd; ) {
      const read = await node.during(
        node.engine.defaultTenant.read({ log, from: page.next, filters: ['t'], bytesMax: 1 << 20, asStored: true }),
      )
      for (const batch of read.batches)
        for (cursor.reset(batch); cursor.next(); )
          for (const [, key, value] of JSON.parse(batch.bytes.toString('utf8', cursor.payloadStart, cursor.end))) all.push([key, value])
      page = read
    }
    return all
  }
  const table = async () => Object.fromEntries([...new Map(await messages())].filter(([, value]) => value !== null))
  return { node, log, setPolicy, send, messages, table }
}

/** A partition whose first two keys are only in the archive when it becomes compacted. */
async function archivedThenCompacted(archived = ARCHIVED, policy = COMPACT) {
  const partition = await setUp([archived], DELETE)
  await partition.send('kept=1', 'deleted=2')
  assert.equal(partition.node.localBytes(partition.log), 0)
  partition.setPolicy(policy)
  await partition.node.pass(SECOND)
  return partition
}

test('a tombstone stays while a pack has the value that it deletes, and the newer records are compacted', async () => {
  const { send, messages } = await archivedThenCompacted()
  await send('deleted', 'later=3', 'later=4')
  assert.deepEqual(await messages(), [
    ['kept', '1'],
    ['deleted', '2'],
    ['deleted', null],
    ['later', '4'],
  ])
})

test('tombstones reach the archive, so a restore from it does not bring deleted keys back', async () => {
  const { node, send } = await archivedThenCompacted()
  await send('deleted', 'later=3')
  assert.equal(node.archives.report()[0]?.records, 4)
})

test("the archive's age limit removes no live key of a topic that is only compacted", async () => {
  const { node, send, table } = await archivedThenCompacted({ ...ARCHIVED, maxAge: 20 * SECOND })
  await send('deleted', 'later=3')
  await node.pass(30 * SECOND)
  assert.deepEqual(await table(), { kept: '1', later: '3' })
})

test('retention removes no tombstone ahead of its archived value, even after archiving is turned off', async () => {
  for (const staysArchived of [true, false]) {
    const { node, send, table } = await archivedThenCompacted(ARCHIVED, { ...COMPACT, maxAgeMs: 10 * SECOND })
    if (!staysArchived) node.setTopics([])
    await send('deleted', 'expired=3')
    await node.pass(10 * SECOND)
    await send('later=4')
    assert.deepEqual(await table(), { ...(staysArchived && { kept: '1', expired: '3' }), later: '4' })
  }
})

test('a compacted topic without packs is not archived until it stops being compacted', async () => {
  const { node, setPolicy, send, messages, table } = await setUp([], COMPACT)
  await send('kept=1', 'deleted=2')
  node.setTopics([ARCHIVED])
  await send('deleted', 'later=3')
  assert.deepEqual([node.cold.packs.length, (await messages()).length], [0, 2])
  setPolicy(DELETE)
  await send('later')
  assert.deepEqual([node.archives.report()[0]?.records, await table()], [3, { kept: '1' }])
})
