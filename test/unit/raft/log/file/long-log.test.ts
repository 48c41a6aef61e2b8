// SPDX-License-Identifier: Apache-2.0
// What reading, scrubbing and opening cost when a log has many files or entries.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FileLogStore } from '#raft'
import { Segment } from '../../../../../src/raft/log/file/segment.ts'
import { SimDisk } from '../../../../sim/port/disk.ts'
import { entry } from '../log-model.ts'
import { ManualClock } from '../manual-clock.ts'

const dataOf = (index: number): Buffer => Buffer.from(`entry ${index}`.padEnd(20))

async function opened(disk: SimDisk, segmentBytes: number): Promise<FileLogStore> {
  const store = new FileLogStore(disk, new ManualClock(), { directory: 'wal', segmentBytes })
  await store.open()
  return store
}

async function append(store: FileLogStore, from: number, to: number, step = 1): Promise<void> {
  for (let index = from; index < to; index += step) {
    const entries = Array.from({ length: step }, (_, at) => entry(index + at, 1, dataOf(index + at)))
    await store.write([{ group: 1, entries }], { sync: true })
  }
}

/** Counts the bytes that are read through the returned disk. */
function counting(disk: SimDisk): { readonly disk: SimDisk; bytes: number } {
  const counter = { disk, bytes: 0 }
  const open = disk.open.bind(disk)
  disk.open = async (...words) => {
    const file = await open(...words)
    const read = file.read.bind(file)
    file.read = (offset, length) => {
      counter.bytes += length
      return read(offset, length)
    }
    return file
  }
  return counter
}

test('a read from the start of 200 files pins only a few, and still returns all that fits', async (context) => {
  const store = await opened(new SimDisk(), 100)
  await append(store, 1, 201)
  const pins = context.mock.method(Segment.prototype, 'pin')
  assert.equal((await store.read(1, 1, 201, 100)).length, 5)
  assert.ok(pins.mock.callCount() <= 16)
  for (const count of [15, 16, 17, 32, 199, 200]) {
    const expected = Array.from({ length: count }, (_, at) => entry(at + 1, 1, dataOf(at + 1)))
    assert.deepEqual(await store.read(1, 1, 201, 20 * count), expected)
    assert.deepEqual(await store.read(1, 1, count + 1, 1 << 20), expected)
  }
})

test('L29: a scrub reads only what its cursor has not covered, the active file included', async () => {
  const disk = new SimDisk()
  const store = await opened(disk, 1000)
  await append(store, 1, 26)
  let frames = 0
  const pace = async (_bytes: number, items: number): Promise<void> => {
    frames += items
  }
  const cursor = { position: 0, pace }
  assert.deepEqual((await store.scrub(() => cursor)).damaged, [])
  frames = 0
  await append(store, 26, 28)
  assert.deepEqual(await store.scrub(() => cursor), { damaged: [], verified: [{ group: 1, before: 28 }] })
  assert.equal(frames, 2)

  cursor.position -= 5
  assert.deepEqual((await store.scrub(() => cursor)).damaged, [], 'a cursor inside a frame is no corruption')

  await append(store, 28, 29)
  const active = disk.paths().findLast((path) => path.endsWith('.log')) as string
  disk.damage(active, disk.bytes(active).indexOf(dataOf(28)), 1)
  for (let round = 0; round < 2; round++)
    assert.deepEqual(
      (await store.scrub(() => cursor)).damaged.map(({ path }) => path),
      [disk.fullPath(active)],
    )
  await (await opened(disk.kill(), 1000)).close()
})

test('a scrub charges for each closed file, however little it holds', async () => {
  const itemsWith = async (segmentBytes: number): Promise<number> => {
    const store = await opened(new SimDisk(), segmentBytes)
    await append(store, 1, 21)
    let items = 0
    const pace = async (_bytes: number, more: number): Promise<void> => {
      items += more
    }
    await store.scrub(() => ({ position: 0, pace }))
    return items
  }
  assert.ok((await itemsWith(1)) > 20 * (await itemsWith(1 << 20)))
})

test('a start after a clean stop reads neither the entries nor their index pages', async () => {
  const disk = new SimDisk()
  const store = await opened(disk, 1 << 20)
  await append(store, 1, 35_001, 100)
  await store.close()
  const reads = counting(disk.kill())
  const reopened = await opened(reads.disk, 1 << 20)
  assert.ok(reads.bytes < 10_000, `${reads.bytes} bytes`)
  assert.deepEqual(await reopened.read(1, 35_000, 35_001, 0), [entry(35_000, 1, dataOf(35_000))])
})
