// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LocatedPack } from '../../../../../src/engine/archive/pack/pack-reads.ts'
import { FilterSet } from '../../../../../src/engine/log/read/filter-set.ts'
import { SimDisk } from '../../../../sim/port/disk.ts'
import { HandClock } from '../../../hand-clock.ts'
import { MemoryStore } from '../memory-store.ts'
import { copyPack, countOf, newReader, putPack, readAll, recordsOf, sensorBatches, sensorTopic } from './pack-samples.ts'

const MIB = 1024 * 1024
const RECORDS = 1000
const batches = sensorBatches({ topics: 100, records: RECORDS, payloadBytes: 1000 })
const origin = new MemoryStore()
/** 1 MiB in four bands and sixteen columns. */
const original = putPack(origin, batches, { bandBytes: MIB / 4, bandRecords: RECORDS, columnCount: 16, columnBytesMin: 1 })

/** Waits one turn, which finishes all work because the clock is frozen and the ports are in memory. */
const settled = (): Promise<void> => new Promise(setImmediate)

async function setUp({ cacheBytes = 64 * MIB, disk = new SimDisk(), isMemoryOnly = false } = {}) {
  const clock = new HandClock()
  const store = new MemoryStore()
  const placed = await original
  const { reader, metrics, warnings } = newReader({ clock, disk, cacheBytes, isMemoryOnly })
  await reader.start()
  const pass = async (ms: number): Promise<void> => {
    await settled()
    clock.pass(ms)
    clock.endTurn()
  }
  return {
    ...{ clock, store, disk, reader, metrics, warnings, pass },
    newPack: (): LocatedPack => copyPack(store, placed, origin),
    /** After two idle minutes nothing is in memory. */
    emptyMemory: (): Promise<void> => pass(120_000),
    diskBytes: (): number => disk.paths().reduce((sum, path) => sum + disk.bytes(path).length, 0),
    async requestsFor(pack: LocatedPack): Promise<number> {
      const before = store.reads.length
      assert.equal(countOf(await readAll(reader, pack, ['#'])), RECORDS)
      await settled()
      return store.reads.length - before
    },
  }
}

test('the pack of an external topic is cached in memory only', async () => {
  const { newPack, requestsFor, emptyMemory, diskBytes } = await setUp({ isMemoryOnly: true })
  const pack = newPack()
  assert.deepEqual([await requestsFor(pack), await requestsFor(pack)], [2, 0])
  await emptyMemory()
  assert.deepEqual([await requestsFor(pack), diskBytes()], [2, 0])
})

test('data evicted from memory is read from disk without an archive request', async () => {
  const { reader, store, metrics, newPack, requestsFor, emptyMemory, diskBytes } = await setUp()
  const pack = newPack()
  assert.equal(await requestsFor(pack), 2)
  await emptyMemory()
  assert.equal(metrics.value('robustmq_archive_cache_bytes', { place: 'memory' }), 0)
  assert.equal(metrics.value('robustmq_archive_cache_bytes', { place: 'disk' }), diskBytes())
  assert.deepEqual(recordsOf(await readAll(reader, pack, ['#'])), recordsOf(batches))
  assert.equal(metrics.value('robustmq_archive_read_requests_total'), 2)
  assert.equal(metrics.value('robustmq_archive_read_bytes_total'), store.bytesRead)
  assert.ok(metrics.value('robustmq_archive_pieces_total', { from: 'disk' }) > 0)
})

test('cache files stay within their limit through LRU eviction', async () => {
  const { newPack, requestsFor, emptyMemory, diskBytes } = await setUp({ cacheBytes: 4 * MIB })
  const [popular, forgotten] = [newPack(), newPack()]
  await requestsFor(popular)
  await requestsFor(forgotten)
  for (let round = 0; round < 6; round++) {
    await emptyMemory()
    assert.equal(await requestsFor(popular), 0)
    await requestsFor(newPack())
    assert.ok(diskBytes() <= 4 * MIB)
  }
  await emptyMemory()
  assert.ok((await requestsFor(forgotten)) > 0)
})

test('prefetched data survives streaming reads in a full cache until its reader is presumed gone', async () => {
  const { reader, newPack, requestsFor, emptyMemory } = await setUp({ cacheBytes: 2.5 * MIB })
  const expected = [newPack(), newPack()] as const
  for (const pack of expected) reader.prefetch(pack, new FilterSet(['#']))
  await settled()
  for (let round = 0; round < 3; round++) await requestsFor(newPack())
  await emptyMemory()
  assert.equal(await requestsFor(expected[0]), 0)
  await requestsFor(newPack())
  await emptyMemory()
  assert.ok((await requestsFor(expected[1])) > 0)
})

test('corrupt, truncated and unreadable cache files fail no read', async () => {
  const corruptions: ((disk: SimDisk, path: string) => void)[] = [
    (disk, path) => disk.damage(path, disk.bytes(path).length >> 1, 1),
    (disk, path) => disk.resize(path, 10),
    (disk) => disk.fail('read', 1000),
  ]
  for (const corrupt of corruptions) {
    const { reader, disk, metrics, newPack, requestsFor, emptyMemory } = await setUp()
    const pack = newPack()
    await requestsFor(pack)
    await emptyMemory()
    for (const path of disk.paths()) corrupt(disk, path)
    assert.deepEqual(recordsOf(await readAll(reader, pack, ['#'])), recordsOf(batches))
    assert.ok(metrics.value('robustmq_archive_cache_faults_total') > 0)
  }
})

test('on a full disk the cache frees its space, warns once, and is used again later', async () => {
  const { disk, warnings, newPack, requestsFor, pass, diskBytes } = await setUp({ disk: new SimDisk({ capacityBytes: 1.5 * MIB }) })
  for (let round = 0; round < 4; round++) await requestsFor(newPack())
  assert.deepEqual([diskBytes(), warnings.length], [0, 1])
  disk.setCapacity(100 * MIB)
  await pass(60_000)
  await requestsFor(newPack())
  assert.ok(diskBytes() > MIB / 2)
})

test('a disk that hangs in a write holds up no read', async () => {
  const disk = new SimDisk({ delay: (operation) => (operation === 'write' ? new Promise(() => {}) : undefined) })
  const { newPack, requestsFor } = await setUp({ disk })
  for (let round = 0; round < 3; round++) assert.equal(await requestsFor(newPack()), 2)
})

test('dropping the cache removes its files even during a read, and they are not recreated immediately', async () => {
  const { reader, disk, newPack, requestsFor, emptyMemory } = await setUp()
  const pack = newPack()
  await requestsFor(pack)
  await emptyMemory()
  await Promise.all([requestsFor(pack), reader.dropCache()])
  await requestsFor(newPack())
  assert.deepEqual(disk.paths(), [])
})

test("startup removes the previous process's cache files, and a limit of 0 writes none", async () => {
  const before = await setUp()
  await before.requestsFor(before.newPack())
  assert.notDeepEqual(before.disk.paths(), [])
  const { disk, newPack, requestsFor } = await setUp({ disk: before.disk.kill(), cacheBytes: 0 })
  await requestsFor(newPack())
  assert.deepEqual(disk.paths(), [])
})

test('readers of the same topic share their requests', async () => {
  const { reader, store, newPack } = await setUp()
  const pack = newPack()
  const pages = await Promise.all(Array.from({ length: 200 }, () => readAll(reader, pack, [sensorTopic(7)])))
  assert.ok(pages.every((page) => countOf(page) === 10))
  assert.equal(store.reads.length, 2)
})

test('expected packs are prefetched in parallel, and reading them needs no request', async () => {
  const { reader, store, newPack } = await setUp()
  const packs = Array.from({ length: 40 }, () => newPack())
  const release = store.hang()
  for (const pack of [...packs, ...packs]) reader.prefetch(pack, new FilterSet([sensorTopic(7)]))
  await settled()
  assert.equal(store.inFlight, 16)
  release()
  await settled()
  store.isDown = true
  for (const pack of packs) assert.equal(countOf(await readAll(reader, pack, [sensorTopic(7)])), 10)
  assert.equal(store.reads.length, 80)
})

test('no more is fetched ahead than the cache can keep', async () => {
  const { reader, store, newPack } = await setUp({ cacheBytes: 0 })
  for (let count = 0; count < 100; count++) reader.prefetch(newPack(), new FilterSet(['#']))
  await settled()
  assert.ok(store.bytesRead > 8 * MIB && store.bytesRead < 20 * MIB, `${store.bytesRead} bytes`)
})

test('a full scan prefetches two packs after its first page, and more if it continues', async () => {
  const { reader, store, pass } = await setUp()
  const first = await putPack(store, sensorBatches({ topics: 10, records: 3000, payloadBytes: 1000 }))
  const packs = Array.from({ length: 8 }, () => copyPack(store, first))
  store.delay = settled
  for (const expectedCount of [2, 4]) {
    for (const pack of packs) reader.prefetch(pack, new FilterSet(['#']))
    do await settled()
    while (store.inFlight > 0)
    assert.equal(Math.round(store.bytesRead / first.pack.bytes), expectedCount)
    await pass(100)
  }
})

test('data that arrives while the disk is busy is batched into one write', async () => {
  let writeCount = 0
  const disk = new SimDisk({ delay: (operation) => (operation === 'write' && ++writeCount === 1 ? settled() : undefined) })
  const { reader, store, newPack, emptyMemory } = await setUp({ disk })
  const packs = Array.from({ length: 10 }, () => newPack())
  const readTopic = () => Promise.all(packs.map((pack) => readAll(reader, pack, [sensorTopic(7)])))
  const found = (await readTopic()).map(recordsOf)
  await settled()
  await emptyMemory()
  assert.deepEqual((await readTopic()).map(recordsOf), found)
  assert.deepEqual([writeCount, store.reads.length], [2, 20])
})

test('a thousand readers of a store that hangs hold up neither another store nor a confirmation', async () => {
  const { reader, store, newPack } = await setUp({ cacheBytes: 0 })
  const release = store.hang()
  const reads = Array.from({ length: 1000 }, (_, at) => readAll(reader, newPack(), [sensorTopic(at % 100)]))
  await settled()
  assert.equal(countOf(await readAll(reader, await original, ['#'])), RECORDS)
  store.delay = undefined
  await reader.confirm(newPack())
  release()
  assert.ok((await Promise.all(reads)).every((found) => countOf(found) === 10))
  assert.ok(store.inFlightMax <= 25, `${store.inFlightMax} requests at once`)
})

test('when a store is found to be down, waiting readers fail immediately, and later reads succeed', async () => {
  const { reader, store, newPack, requestsFor } = await setUp()
  const packs = Array.from({ length: 200 }, () => newPack())
  store.isDown = true
  reader.prefetch(newPack(), new FilterSet(['#']))
  const isDown = (error: unknown): boolean => isPlatformError(error, ERROR_CODES.unreachable)
  await Promise.all(packs.map((pack) => assert.rejects(readAll(reader, pack, ['#']), isDown)))
  assert.ok(store.reads.length < 50, `${store.reads.length} requests`)
  store.isDown = false
  assert.equal(await requestsFor(packs[0] as LocatedPack), 2)
})

test('stop does not wait for a store that hangs, and leaves neither files nor timers', async () => {
  const { reader, store, disk, clock, newPack, requestsFor } = await setUp()
  await requestsFor(newPack())
  const release = store.hang()
  const isStopping = (error: unknown): boolean => isPlatformError(error, ERROR_CODES.stopping)
  const reads = Array.from({ length: 50 }, () => assert.rejects(readAll(reader, newPack(), ['#']), isStopping))
  await reader.stop()
  release()
  await Promise.all(reads)
  await settled()
  assert.deepEqual([disk.paths(), clock.timerCount], [[], 0])
})
