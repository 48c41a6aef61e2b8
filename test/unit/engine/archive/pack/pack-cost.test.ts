// SPDX-License-Identifier: Apache-2.0
// Full tier only: its size is the point.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { writePack } from '../../../../../src/engine/archive/pack/pack-writer.ts'
import { FilterSet } from '../../../../../src/engine/log/read/filter-set.ts'
import { HandClock } from '../../../hand-clock.ts'
import { MemoryStore } from '../memory-store.ts'
import { countOf, headOf, newReader, putPack, readAll, recordsOf, START_MS, sensorBatches, sensorTopic } from './pack-samples.ts'

const KIB = 1024
const RECORDS = 100_000
const store = new MemoryStore()
/** 16 MiB with 100,000 topics. */
const large = putPack(store, sensorBatches({ topics: RECORDS, records: RECORDS, payloadBytes: 140 }))

async function costOf(filters: readonly string[], reading = {}) {
  const placed = await large
  store.reads = []
  const records = countOf(await readAll(newReader().reader, placed, filters, reading))
  return { records, requests: store.reads.length, bytes: store.bytesRead, pack: placed.pack }
}

test('one topic or one prefix of 100,000 costs the directory and one small range', async () => {
  for (const [filter, count] of [
    [sensorTopic(54_321), 1],
    ['plant/543/#', 100],
    ['plant/543/+', 100],
  ] as const) {
    const { records, requests, bytes, pack } = await costOf([filter])
    assert.deepEqual({ records, requests }, { records: count, requests: 2 }, filter)
    assert.ok(pack.directoryBytes < 96 * KIB && bytes < 256 * KIB, `${filter}: ${bytes} bytes`)
  }
})

test('a reader that begins in the middle of a pack still needs one range', async () => {
  assert.equal((await costOf(['plant/543/#'], { from: 70_000 })).requests, 2)
})

test('filters that match nothing in the pack read only its directory', async () => {
  for (const filter of ['garden/#', 'yard/+/sensor-1', 'plant', '+', 'plant/zz/#'])
    assert.equal((await costOf([filter])).requests, 1, filter)
})

test('nearly all lookups of absent topics read only the directory, even among 100,000 topics', async () => {
  let wasted = 0
  for (let plant = 0; plant < 50; plant++) wasted += (await costOf([`plant/${20 * plant}/sensor-x`])).requests - 1
  assert.ok(wasted < 10, `${wasted} of 50`)
})

test('a full scan downloads the pack once in few requests, at any page size', async () => {
  const { records, requests, bytes, pack } = await costOf(['#'], { bytesMax: 64 * KIB })
  assert.equal(records, RECORDS)
  assert.ok(requests <= 6 && bytes <= pack.bytes, `${requests} requests for ${bytes} bytes`)
})

test('a full scan in short ranges downloads no byte twice', async () => {
  const placed = await large
  const { reader } = newReader()
  store.reads = []
  for (let from = 0; from < RECORDS; from += 10_000) await readAll(reader, placed, ['#'], { from, to: from + 10_000 })
  assert.ok(store.bytesRead <= placed.pack.bytes, `${store.bytesRead} bytes`)
})

test('a page ends with the record that fills it', async () => {
  const placed = await large
  const request = { filters: new FilterSet(['#']), from: 50, to: RECORDS, bytesMax: 1e9, recordsMax: 1e9 }
  const { reader } = newReader()
  assert.equal((await reader.read(placed, { ...request, recordsMax: 7 })).next, 57)
  assert.equal((await reader.read(placed, { ...request, bytesMax: 10 * 160 })).next, 60)
})

test('lookups by position or timestamp read only small ranges', async () => {
  const placed = await large
  const { reader } = newReader()
  store.reads = []
  assert.equal(countOf(await reader.fetch(placed, [77_777])), 1)
  assert.ok((await reader.positionAt(placed, START_MS + 500)) >= 40_000)
  assert.ok(store.reads.length <= 4 && store.bytesRead < 256 * KIB, `${store.reads.length} requests for ${store.bytesRead} bytes`)
})

test('reading a quiet topic does not download a busy neighbour', async () => {
  const builder = new RecordBatchBuilder()
  const payload = Buffer.alloc(KIB)
  for (const topic of ['a', ...Array.from({ length: 2000 }, () => 'b'), 'c'])
    builder.append(builder.topic(topic), 1, 0, 0, -1, payload, payload, 0, KIB)
  const own = new MemoryStore()
  const placed = await putPack(own, [builder.build()])
  assert.equal(countOf(await readAll(newReader().reader, placed, ['a', 'c'])), 2)
  assert.ok(own.bytesRead < 4 * KIB, `${own.bytesRead} bytes`)
})

test('single-message batches add only a few bytes to their record', async () => {
  const batches = sensorBatches({ topics: 50, records: 5000, payloadBytes: 10, batchRecords: 1 })
  const { pack } = await putPack(new MemoryStore(), batches)
  assert.ok(pack.bytes < 5000 * (30 + 5), `${pack.bytes} bytes`)
})

test('a record that is larger than every cache comes back whole, between small ones', async () => {
  const builder = new RecordBatchBuilder()
  const payload = Buffer.alloc(33 * KIB * KIB, 'pattern')
  for (const size of [5, payload.length, 300 * KIB, 7]) builder.append(builder.topic('t'), 1, 0, 0, -1, payload, payload, 0, size)
  const batches = [builder.build()]
  const found = recordsOf(await readAll(newReader().reader, await putPack(new MemoryStore(), batches), ['t']))
  assert.ok(found.length === 4 && recordsOf(batches).every(({ content }, at) => content === found[at]?.content))
})

/** A clock that exceeds a turn's time budget on every read, so each turn runs one step. */
class BusyClock extends HandClock {
  override monotonic(): number {
    this.nowMs += 10
    return this.nowMs
  }

  async turnsOf(work: Promise<unknown>): Promise<number> {
    let [turns, isDone] = [0, false]
    const done = work.finally(() => {
      isDone = true
    })
    for (; !isDone; turns += this.endTurn() ? 1 : 0) await new Promise(setImmediate)
    await done
    return turns
  }
}

test('writing and reading yield to the event loop every few thousand records, and within a large record', async () => {
  for (const [records, payloadBytes] of [
    [40_000, 1],
    [1, 8 * KIB * KIB],
  ] as const) {
    const batches = sensorBatches({ topics: 1, records, payloadBytes })
    const clock = new BusyClock()
    assert.ok((await clock.turnsOf(writePack(clock, headOf(batches), batches))) >= 40)
    const placed = await putPack(new MemoryStore(), batches)
    assert.ok((await clock.turnsOf(readAll(newReader({ clock }).reader, placed, ['#'], { bytesMax: 1e9 }))) >= 40)
  }
})
