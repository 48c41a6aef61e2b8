// SPDX-License-Identifier: Apache-2.0
// Live delivery on a node that applies a child's batches before it has all of the parent.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import { LogTable } from '../../../../src/engine/catalogue/log-table.ts'
import { TailFeed } from '../../../../src/engine/interest/tail-feed.ts'
import { NodeLineage } from '../../../../src/engine/split/node-lineage.ts'
import { batchOf, ManualClock, settled } from '../engine-node.ts'

const [PARENT, CHILD] = [0, 3]

test("a child's batch waits, and holds the live position back, until the parent is delivered up to the split", async () => {
  const clock = new ManualClock()
  const table = new LogTable(1, () => undefined, { compatibility: NEW_INSTALLATION, isCluster: true })
  const { routes } = table
  const rows = { handoverOf: () => ({ position: 1, offsetBase: 1 }), markerOf: () => undefined }
  routes.connect(rows, { beforeChange: () => {}, onRouted: () => {}, afterChange: () => {} })
  table.add({ id: CHILD, storage: 'rocksdb', topic: '#3/1', createdAtMs: 0 })
  const ports = { clock, probe: { reached: () => {}, fault: () => false }, crash: (error: Error) => assert.fail(error) }
  const feed = new TailFeed(ports, { cached: (batch) => batch, resolve: async (batches) => [...batches] })
  const ends = new Map<number, number>()
  const liveEnd = (log: number): number => ends.get(log) ?? 0
  const lineage = new NodeLineage(clock, { routes, describe: (log) => table.describe(log), obtain: () => CHILD, liveEnd })
  feed.keepOrder(lineage, (log) => lineage.holdsLive(log))
  const delivered: number[] = []
  feed.attach({ onCommitted: (log) => void delivered.push(log) })
  feed.interest.add('#')
  const commit = async (log: number): Promise<void> => {
    const batch = batchOf([{ topic: 'moved' }])
    batch.stamp(0, 0, 1)
    ends.set(log, 1)
    feed.onCommitted(log, batch)
    await settled()
    await clock.pass(100)
  }

  await commit(CHILD)
  assert.deepEqual([delivered, feed.liveEnd(CHILD)], [[], 0])
  await commit(PARENT)
  assert.deepEqual([delivered, feed.liveEnd(CHILD)], [[PARENT, CHILD], undefined])
})
