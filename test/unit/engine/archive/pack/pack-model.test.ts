// SPDX-License-Identifier: Apache-2.0
// Full tier only: it runs long random histories.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readPackHead } from '../../../../../src/engine/archive/pack/pack-head.ts'
import { FilterSet } from '../../../../../src/engine/log/read/filter-set.ts'
import { SimDisk } from '../../../../sim/port/disk.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { MemoryStore } from '../memory-store.ts'
import { headOf, newReader, type PlainRecord, putPack, randomBatches, readAll, recordsOf } from './pack-samples.ts'

const SEEDS = 30
/** Topic levels that sort around '/', share partial characters, and exceed the length of column bounds. */
const LEVELS = ['a', 'a', 'b', 'a.', 'a0', '', '$s', 'é', '😀', '😁', '\uffee', 'l'.repeat(300), `${'l'.repeat(255)}😀`]

const randomTopic = (random: SimRandom): string => Array.from({ length: random.range(1, 4) }, () => random.pick(LEVELS)).join('/') || 'a'

function randomFilter(random: SimRandom, topics: readonly string[]): string {
  const topic = random.chance(0.8) ? random.pick(topics) : randomTopic(random)
  if (random.chance(0.3)) return topic
  const levels = topic.split('/').map((level) => (random.chance(0.3) ? '+' : level))
  return (random.chance(0.5) ? [...levels.slice(0, random.range(0, levels.length)), '#'] : levels).join('/')
}

async function randomPack(seed: number) {
  const random = new SimRandom(seed)
  const topics = Array.from({ length: random.pick([1, 3, 30, 200]) }, () => randomTopic(random))
  const batches = randomBatches(random, topics, random.pick([1, 5, 50]))
  const shape = {
    bandBytes: random.pick([100, 3000, 1e6]),
    bandRecords: random.pick([7, 1000]),
    columnCount: random.pick([1, 4, 100]),
    columnBytesMin: 1,
  }
  const store = new MemoryStore()
  const placed = await putPack(store, batches, shape)
  const records = recordsOf(batches)
  /** Picks a position inside a record, at its boundaries, or next to it. */
  const position = (): number => {
    const near = random.pick(records)
    return Math.max(placed.pack.from, Math.min(placed.pack.to - 1, near.position + random.range(-1, near.count + 1)))
  }
  return { random, topics, batches, store, placed, records, position }
}

const overlaps = (record: PlainRecord, from: number, to: number): boolean => record.position < to && record.position + record.count > from

test('pages have exactly the records that match in their range, byte for byte and with their append times', async () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const { random, topics, placed, records, position } = await randomPack(seed)
    const { reader } = newReader(seed % 2 === 0 ? {} : { disk: new SimDisk(), cacheBytes: 100_000 })
    await reader.start()
    assert.deepEqual(recordsOf(await readAll(reader, placed, 'all')), records, `seed ${seed}`)
    for (let round = 0; round < 15; round++) {
      const filters = Array.from({ length: random.pick([0, 1, 1, 1, 4]) }, () => randomFilter(random, topics))
      const [a, b] = random.chance(0.4) ? [placed.pack.from, placed.pack.to - 1] : [position(), position()]
      const [from, to] = [Math.min(a, b), Math.max(a, b) + 1]
      const limits = { bytesMax: random.pick([0, 500, 1e9]), recordsMax: random.pick([1, 10, 1e9]) }
      const set = new FilterSet(filters)
      assert.deepEqual(
        recordsOf(await readAll(reader, placed, filters, { from, to, ...limits })),
        records.filter((record) => set.matches(record.topic) && overlaps(record, from, to)),
        `seed ${seed}: ${filters} in [${from}, ${to})`,
      )
    }
    await reader.stop()
  }
})

test('fetch gives the records that have the positions, each once', async () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const { random, placed, records, position } = await randomPack(seed)
    const { reader } = newReader()
    for (let round = 0; round < 5; round++) {
      const positions = [...new Set(Array.from({ length: random.pick([0, 1, 5, 100]) }, position))].sort((a, b) => a - b)
      const expected = records.filter((record) => positions.some((each) => overlaps(record, each, each + 1)))
      assert.deepEqual(recordsOf(await reader.fetch(placed, positions)), expected, `seed ${seed}`)
    }
  }
})

test('timestamp lookup misses no record, and starts only slightly early', async () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const { random, placed, records } = await randomPack(seed)
    const { reader } = newReader()
    for (let round = 0; round < 20; round++) {
      const timeMs = random.pick(records).timeMs + random.pick([-150, -1, 0, 1, 50])
      const found = await reader.positionAt(placed, timeMs)
      const first = records.find((record) => record.timeMs >= timeMs)
      assert.ok(found >= placed.pack.from && found <= (first?.position ?? placed.pack.to), `seed ${seed}`)
      const earliest = records.find((record) => record.position >= found)
      assert.ok(earliest === undefined || earliest.timeMs > timeMs - 100, `seed ${seed}`)
    }
  }
})

test("a pack's header and summary can be read given only its name and size", async () => {
  for (let seed = 0; seed < SEEDS; seed++) {
    const { store, placed, batches, records } = await randomPack(seed)
    const { name, from, to, ...facts } = placed.pack
    assert.deepEqual(await readPackHead(store, { name, bytes: facts.bytes }), { head: headOf(batches), facts })
    assert.equal(facts.bytes, store.objects.get(name)?.length)
    assert.equal(facts.oldestMs, Math.min(...records.map((record) => record.timeMs)))
    assert.equal(facts.newestMs, Math.max(...records.map((record) => record.timeMs)))
    assert.equal(
      facts.records,
      records.reduce((sum, record) => sum + record.count, 0),
    )
    assert.equal(
      'newestPackedMs' in facts,
      batches.some((batch) => batch.hasPacked),
    )
  }
})
