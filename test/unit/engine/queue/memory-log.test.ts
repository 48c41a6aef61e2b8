// SPDX-License-Identifier: Apache-2.0
// What differs for memory queues: spilling, a full or corrupt disk, and the end of the home. The model test covers the rest.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SimDisk } from '../../../sim/port/disk.ts'
import { MEMORY_BYTES, numbers, QueueCluster, settleAll, textsOf } from './queue-cluster.ts'

const HOME = 1
const bodies = (count: number): string[] => numbers(count).map((text) => text.padEnd(100, '.'))
const diskOf = (cluster: QueueCluster): SimDisk => cluster.disks.get(HOME) as SimDisk
const memoryOf = (cluster: QueueCluster): number => cluster.budgets.get(HOME)?.memoryBytes ?? Number.NaN

test('a backlog beyond the budget is spilled, comes back in order, and leaves no file', async () => {
  const cluster = new QueueCluster({ cacheBytes: 0 })
  const queue = await cluster.create({}, 'memory')
  for (const body of bodies(200)) assert.deepEqual(await cluster.publish(queue, body), ['stored'])
  assert.ok(memoryOf(cluster) <= MEMORY_BYTES)
  assert.ok(diskOf(cluster).usedBytes() > 100 * 190)
  assert.equal(cluster.entries.length, 0)

  const reader = await cluster.consume(queue, 200)
  await cluster.clock.pass(2_000)
  assert.deepEqual(textsOf(reader.received), bodies(200))
  settleAll(queue, reader, 'accept')
  await cluster.clock.pass(2_000)
  assert.deepEqual([memoryOf(cluster), diskOf(cluster).paths()], [0, []])
})

test('a full disk blocks publishers but not consumers, and loses nothing', async () => {
  const cluster = new QueueCluster({ cacheBytes: 0 })
  const queue = await cluster.create({}, 'memory')
  diskOf(cluster).setCapacity(0)
  const all = bodies(40)
  await cluster.publish(queue, ...all.slice(0, 20))
  const waiting = cluster.enqueue(queue, all.slice(20))
  await cluster.clock.pass(30_000)
  assert.deepEqual([cluster.node(3).isBlocked, (await cluster.stats(queue)).ready], [true, 20])
  assert.match(cluster.budgets.get(HOME)?.warnings().join() ?? '', /cannot be moved to the disk/)

  const reader = await cluster.consume(queue, 20)
  assert.deepEqual(textsOf(reader.received), all.slice(0, 20))
  settleAll(queue, reader, 'accept')
  assert.deepEqual(new Set(await cluster.run(waiting)), new Set(['stored']))
  diskOf(cluster).setCapacity(1 << 20)
  await cluster.clock.pass(2_000)
  assert.deepEqual([await cluster.ready(queue), cluster.budgets.get(HOME)?.warnings()], [all.slice(20), []])
})

test('a corrupt spill file is reported and not delivered, and other queues continue', async () => {
  const cluster = new QueueCluster({ cacheBytes: 0 })
  const [corrupt, healthy] = [await cluster.create({}, 'memory'), await cluster.create({}, 'memory')]
  await cluster.publish(corrupt, 'x'.repeat(2 * MEMORY_BYTES))
  diskOf(cluster).damage(diskOf(cluster).paths()[0] as string, 100, 1)
  await assert.rejects(cluster.ready(corrupt), /queue-spill\/1 is corrupt/)
  await cluster.publish(healthy, 'a')
  assert.deepEqual([await cluster.ready(healthy), await cluster.run(cluster.node(3).purge(corrupt))], [['a'], 1])
})

const ENDINGS = {
  restarts: (cluster: QueueCluster) => {
    cluster.restart(HOME)
    cluster.elect(2)
  },
  'is cut off and fenced': (cluster: QueueCluster) => void cluster.fenced.set(HOME, 1),
}

for (const [name, end] of Object.entries(ENDINGS))
  test(`when the home ${name}, its consumers end, and their holders keep their other leases`, async () => {
    const cluster = new QueueCluster()
    cluster.elect(2)
    const [volatile, durable] = [await cluster.create({}, 'memory'), await cluster.create()]
    await cluster.publish(volatile, 'a')
    await cluster.publish(durable, 'b')
    const reader = await cluster.consume(volatile, 1, { node: 3 })
    await cluster.run(reader.holder.acquire(durable, 1))
    assert.equal(await cluster.run(cluster.node(3).isLost(volatile)), false)

    end(cluster)
    await cluster.clock.pass(1_000)
    assert.deepEqual(reader.events, ['deleted'])
    assert.deepEqual(await cluster.publish(volatile, 'c'), ['lost'])
    assert.deepEqual([await cluster.run(cluster.node(3).isLost(volatile)), (await cluster.stats(durable)).leased], [true, 1])
    settleAll(volatile, reader, 'accept')
    await cluster.run(reader.holder.close())
    assert.deepEqual(await cluster.ready(durable), ['b'])
  })
