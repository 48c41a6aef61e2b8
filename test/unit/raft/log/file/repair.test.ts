// SPDX-License-Identifier: Apache-2.0
// Repair of corrupt entries from other replicas.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { unpacedCursor } from '#base/port/scrub'
import { type EntryCopies, FileLogStore, type LogStore } from '#raft'
import { SimDisk } from '../../../../sim/port/disk.ts'
import { entry } from '../log-model.ts'
import { ManualClock } from '../manual-clock.ts'

const FIRST = 'wal/00000000000000000000.log'
const SYNC = { sync: true }
const DATA = (index: number): Buffer => Buffer.alloc(400, index)

/** What other nodes have, and which entries they were asked for. */
function newCopies(dataOf: (index: number) => Buffer | undefined = DATA): EntryCopies & { readonly asked: number[] } {
  const asked: number[] = []
  const fetch: EntryCopies['fetch'] = async (_group, index, isRight) => {
    asked.push(index)
    const data = dataOf(index)
    return data !== undefined && isRight(data) ? data : undefined
  }
  return { asked, fetch }
}

async function opened(disk: SimDisk, copies?: EntryCopies): Promise<LogStore> {
  const store = new FileLogStore(disk, new ManualClock(), { directory: 'wal', segmentBytes: 2000, ...(copies && { copies }) })
  await store.open()
  return store
}

/** Twelve entries in several files. Returns the first file as it was before the third entry was corrupted. */
async function write(store: LogStore, disk: SimDisk): Promise<Buffer> {
  for (let index = 1; index <= 12; index++) await store.write([{ group: 1, entries: [entry(index, 1, DATA(index))] }], SYNC)
  const before = Buffer.from(disk.bytes(FIRST))
  disk.damage(FIRST, before.indexOf(DATA(3)) + 7, 0x11)
  return before
}

const isCorruption = (error: unknown): boolean => isPlatformError(error, ERROR_CODES.dataDamaged)

describe('a corrupt log with intact replicas', () => {
  it('readers get the entry from another node, and the file is repaired', async () => {
    const disk = new SimDisk()
    const copies = newCopies()
    const store = await opened(disk, copies)
    const before = await write(store, disk)
    await assert.rejects(async () => store.readLocal?.(1, 3), isCorruption, 'another node is not given what it may have to give')
    const found = await store.read(1, 1, 13, 100_000)
    assert.deepEqual(
      found.map(({ data }) => data),
      found.map(({ index }) => DATA(index)),
    )
    assert.deepEqual(copies.asked, [3])
    assert.ok(disk.bytes(FIRST).equals(before))
    assert.deepEqual(await store.readLocal?.(1, 3), DATA(3))
  })

  it('the scrubber repairs entries that no reader touches', async () => {
    const disk = new SimDisk()
    const store = await opened(disk, newCopies())
    const before = await write(store, disk)
    assert.deepEqual((await store.scrub?.(unpacedCursor))?.damaged, [])
    assert.ok(disk.bytes(FIRST).equals(before))
  })

  it('a copy that differs from the original entry is rejected', async () => {
    const disk = new SimDisk()
    const store = await opened(
      disk,
      newCopies(() => DATA(4)),
    )
    await write(store, disk)
    await assert.rejects(store.read(1, 1, 13, 100_000), isCorruption)
    assert.equal((await store.scrub?.(unpacedCursor))?.damaged.length, 1)
  })

  it('a node starts with a corrupt entry in its active file, and repairs it on read', async () => {
    const disk = new SimDisk()
    const store = await opened(disk)
    for (let index = 1; index <= 3; index++) await store.write([{ group: 1, entries: [entry(index, 1, DATA(index))] }], SYNC)
    await store.close()
    const refused = disk.kill()
    const before = Buffer.from(refused.bytes(FIRST))
    for (const at of [5, 300]) refused.damage(FIRST, before.indexOf(DATA(2)) + at, 0x40)
    await assert.rejects(opened(refused), isCorruption, 'without copies it is refused')
    const restarted = refused.kill()
    const copies = newCopies()
    const repaired = await opened(restarted, copies)
    assert.equal((await repaired.read(1, 1, 4, 100_000)).length, 3)
    assert.deepEqual(copies.asked, [2])
    assert.ok(restarted.bytes(FIRST).subarray(0, before.length).equals(before))
  })
})

it('an entry of the active file that was found corrupt does not prevent the next start', async () => {
  const disk = new SimDisk()
  const store = await opened(disk)
  for (let index = 1; index <= 3; index++) await store.write([{ group: 1, entries: [entry(index, 1, DATA(index))] }], SYNC)
  disk.damage(FIRST, disk.bytes(FIRST).indexOf(DATA(2)) + 7, 0x11)
  await assert.rejects(store.read(1, 2, 3, 1000), isCorruption)
  const restarted = await opened(disk.kill())
  assert.deepEqual((await restarted.read(1, 3, 4, 1000))[0]?.data, DATA(3))
  await assert.rejects(restarted.read(1, 2, 3, 1000), isCorruption)
})
