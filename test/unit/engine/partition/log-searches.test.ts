// SPDX-License-Identifier: Apache-2.0
// Lookups by producer timestamp and for the last matching record: results compared with a full scan, and their cost.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { matches } from '#base/topic-filter'
import { SimRandom } from '../../../sim/world/random.ts'
import { EngineNode, STORED_LOGS } from '../engine-node.ts'
import { partitionOf, pass, produce, trim } from './partition-node.ts'

const NEWEST = Number.POSITIVE_INFINITY
const ORDERS = partitionOf('orders', 0)

for (const seed of [1, 2])
  test(`packed records are found by out-of-order timestamps, across trims, retention and restarts (seed ${seed})`, async () => {
    const random = new SimRandom(seed)
    let node = await EngineNode.start({ tailBytes: 100_000 })
    const log = await node.engine.defaultTenant.partitions.create(ORDERS, undefined)
    const records: { readonly base: number; readonly end: number; readonly newestMs: number }[] = []
    for (let step = 0; step < 500; step++) {
      const { first, end } = node.engine.defaultTenant.extent(log)
      const [count, newestMs] = [random.range(1, 5), random.range(0, 50) === 0 ? random.range(0, 9_000) : 10 * step + random.range(0, 99)]
      await produce(node, log, { count, newestMs, bytes: random.range(0, 10) === 0 ? 60_000 : 10 })
      records.push({ base: end, end: end + count, newestMs })
      const rng = random.range(0, 100)
      if (rng < 30) await node.flush()
      else if (rng < 32) await trim(node, log, random.range(first, Math.min(first + 200, end + count + 1)))
      else if (rng < 35) await pass(node, 60_000)
      else if (rng < 37) node = await node.restart()
      if (random.range(0, 8) > 0) continue
      const start = node.engine.defaultTenant.extent(log).first
      const from = random.range(0, 2) === 0 ? 0 : random.range(start, end + count + 1)
      const kept = records.filter((record) => record.end > Math.max(start, from))
      for (const timeMs of random.range(0, 2) === 0 ? [NEWEST, random.range(0, 10 * step + 200)] : [random.range(0, 10 * step + 200)]) {
        const wantedMs = timeMs === NEWEST ? Math.max(...kept.map((record) => record.newestMs)) : timeMs
        const base = kept.find((record) => record.newestMs >= wantedMs)?.base
        assert.equal(
          await node.engine.defaultTenant.partitions.packedAt(log, timeMs, from),
          base === undefined ? base : Math.max(base, start),
          `${timeMs} at step ${step}`,
        )
      }
    }
  })

test('a timestamp lookup reads a few hundred entries, however long the log is, also the first one after a restart', async () => {
  const filled = await EngineNode.start({ tailBytes: 0 })
  const log = await filled.engine.defaultTenant.partitions.create(ORDERS, undefined)
  for (let at = 0; at < 5_000; at++) {
    await produce(filled, log, { newestMs: at })
    if (at % 20 === 19) await filled.flush()
  }
  const { engine } = await filled.restart()
  const entriesRead = (): number => engine.storage().reduce((sum, { entries }) => sum + entries.hits + entries.misses, 0)
  for (const [timeMs, position] of [
    [NEWEST, 4_999],
    [2_500, 2_500],
    [5_000, undefined],
  ] as const) {
    const before = entriesRead()
    assert.equal(await engine.defaultTenant.partitions.packedAt(log, timeMs), position)
    assert.ok(entriesRead() - before < 600, `${entriesRead() - before} entries were read for ${timeMs}`)
  }
  assert.ok(entriesRead() > 0)
})

for (const { storage, log } of STORED_LOGS) {
  test(`${storage}: the last matching position is exact, in memory, in the store and after restarts`, async () => {
    const random = new SimRandom(7)
    let node = await EngineNode.start({ tailBytes: 3_000 })
    const topics: string[] = []
    for (let step = 0; step < 300; step++) {
      const batch = Array.from({ length: random.range(1, 40) }, () =>
        random.range(0, 400) === 0 ? `rare/${random.range(0, 3)}` : `busy/${random.range(0, 30)}`,
      )
      await node.write(
        log,
        batch.map((topic) => ({ topic })),
      )
      topics.push(...batch)
      const rng = random.range(0, 100)
      if (rng < 40) await node.flush()
      else if (rng < 44) node = await node.restart()
      else if (rng < 50) await pass(node, 1_000)
      for (const filter of ['#', 'rare/+', 'rare/1', 'busy/7', 'never/#']) {
        if (random.range(0, 6) > 0) continue
        const end = topics.findLastIndex((topic) => matches(filter, topic)) + 1
        assert.equal(
          await node.engine.defaultTenant.partitions.endOfMatching(log, filter),
          end === 0 ? undefined : end,
          `${filter} at step ${step}`,
        )
      }
    }
  })

  test(`${storage}: the last matching record of an unchanged log is not read again`, async () => {
    const node = await EngineNode.start({ tailBytes: 0 })
    await node.write(log, [{ topic: 'a/1' }, { topic: 'b' }])
    await node.flush()
    const { partitions } = node.engine.defaultTenant
    await partitions.endOfMatching(log, 'a/+')
    await pass(node, 5_000)
    const { pairsRead } = node.kv
    assert.deepEqual([await partitions.endOfMatching(log, 'a/+'), node.kv.pairsRead], [1, pairsRead])
  })

  test(`${storage}: the last matching position moves back when its topic is deleted`, async () => {
    const node = await EngineNode.start()
    await node.write(log, [{ topic: 'a/1' }, { topic: 'b' }, { topic: 'a/2' }, { topic: 'b' }])
    await node.flush()
    const ends = [await node.engine.defaultTenant.partitions.endOfMatching(log, 'a/+')]
    for (const topic of ['a/2', 'a/1']) {
      await node.engine.defaultTenant.topics.deleteTopic(topic)
      await pass(node, 1_000)
      ends.push(await node.engine.defaultTenant.partitions.endOfMatching(log, 'a/+'))
    }
    assert.deepEqual(ends, [3, 1, undefined])
  })
}

test('among many topics an old match is found by one bounded read, and asking again reads nothing', async () => {
  const filled = await EngineNode.start({ tailBytes: 100_000, topicCacheBytes: 32 << 20 })
  await filled.write(0, [{ topic: 'plant/7/alarm' }, { topic: 'plant/7/temp' }])
  for (let batch = 0; batch < 1_200; batch++) {
    await filled.write(
      0,
      Array.from({ length: 10 }, (_, at) => ({ topic: `plant/${10 * batch + at}/temp` })),
    )
    await filled.flush()
  }
  const node = await filled.restart()
  let { pairsRead } = node.kv
  assert.equal(await node.engine.defaultTenant.partitions.endOfMatching(0, 'plant/+/alarm'), 1)
  assert.ok(node.kv.pairsRead - pairsRead < 600, `${node.kv.pairsRead - pairsRead} pairs were read`)
  pairsRead = node.kv.pairsRead
  await node.write(0, [{ topic: 'plant/8/temp' }])
  assert.deepEqual([await node.engine.defaultTenant.partitions.endOfMatching(0, 'plant/+/alarm'), node.kv.pairsRead], [1, pairsRead])
})
