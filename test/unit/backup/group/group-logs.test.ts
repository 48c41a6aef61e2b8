// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { GroupLogs } from '#backup'
import { type Entry, FileLogStore } from '#raft'
import { NodeClock, NodeDisk } from '#runtime'
import { decodeEntries, entriesRecord } from '../../../../src/backup/group/group-records.ts'
import { temporaryDirectory } from '../../../cluster/server-process.ts'

/** One entry is a page, and two fill a file. */
const ENTRY_BYTES = 200_000

const entriesAt = (first: number, times: readonly number[]): readonly Entry[] =>
  times.map((time, at) => ({ index: first + at, term: 3, kind: 'normal', data: Buffer.alloc(ENTRY_BYTES, time) }))

async function create(context: TestContext) {
  const ports = { disk: await NodeDisk.open(temporaryDirectory(context)), clock: new NodeClock() }
  const logs = new GroupLogs(ports, {
    nodeId: 9,
    segmentBytes: 2.5 * ENTRY_BYTES,
    dedicatedDirectoryOf: (group) => `logs/${group}`,
    rewrite: (entry) => entry,
    appendTimeOf: ({ data }) => data[0],
  })
  return { ...ports, logs }
}

test('logs that share a store are merged by time, so its oldest file has the oldest entries of each', async (context) => {
  const { disk, clock, logs } = await create(context)
  const copied = new Map([
    [1, entriesAt(10, [1, 3, 5])],
    [2, entriesAt(10, [2, 4, 6])],
    [3, []],
  ])
  for (const [group, entries] of copied) {
    await logs.append(group, decodeEntries(entriesRecord(group, entries).bytes).entries)
    await logs.end({ group, last: { index: 12, term: 4 } })
  }
  await logs.finish(() => 'segments')

  const store = new FileLogStore(disk, clock, { directory: 'segments' })
  const found = (await store.open()).map(({ start, hardState, lastIndex }) => [start.index, lastIndex, hardState.commit, start.conf.voters])
  assert.deepEqual(
    found,
    [9, 9, 12].map((start) => [start, 12, 12, [9]]),
  )
  for (const group of [1, 2]) assert.deepEqual(await store.read(group, 10, 13, 3 * ENTRY_BYTES), copied.get(group))
  assert.deepEqual(
    store.pressure().holders,
    [1, 2].map((group) => ({ group, compactTo: 10 })),
  )
  assert.deepEqual(await disk.list('logs'), [])
  await store.close()
})

test('missing entries are refused', async (context) => {
  const { logs } = await create(context)
  await logs.append(1, entriesAt(10, [1]))
  await assert.rejects(logs.append(1, entriesAt(12, [1])), /lacks entries of raft group 1/)
  await assert.rejects(logs.end({ group: 1, last: { index: 11, term: 3 } }), /lacks entries of raft group 1/)
  await logs.close()
})
