// SPDX-License-Identifier: Apache-2.0
// A copy of several logs is consistent at one point in time, and unaffected by later writes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { FileLogStore } from '#raft'
import { copyConsistently } from '../../../../src/raft/consistent-copy.ts'
import type { LogCopy, LogStore } from '../../../../src/raft/log-store.ts'
import { SimDisk } from '../../../sim/port/disk.ts'
import { dumpStore, entries, hardState, LogModel, start } from '../log/log-model.ts'
import { ManualClock } from '../log/manual-clock.ts'

const SYNC = { sync: true }
const clock = new ManualClock()

async function openStore(disk: SimDisk, directory = 'wal'): Promise<FileLogStore> {
  const store = new FileLogStore(disk, clock, { directory, segmentBytes: 1000 })
  await store.open()
  return store
}

/** Opens a copy's files as a log, and returns its contents. */
async function contentOf({ files }: LogCopy): Promise<string> {
  const disk = new SimDisk()
  await disk.makeDirectory('wal')
  for (const { path, size, read } of files) {
    const file = await disk.open(path, 'create')
    const bytes = await read(0, size)
    assert.equal(bytes.length, size)
    await file.write(0, [bytes])
    await file.close()
  }
  const store = new FileLogStore(disk, clock, { directory: 'wal' })
  return dumpStore(store, await store.open())
}

test('a copy is unaffected by later writes and deletions', async () => {
  const store = await openStore(new SimDisk())
  const model = new LogModel()
  for (const write of [
    { group: 1, start: start(0, 0), hardState: hardState(1, 1, 0), entries: entries(1, 30, 1) },
    { group: 1, entries: entries(31, 60, 1) },
  ]) {
    model.write([write])
    await store.write([write], SYNC)
  }
  const { logs } = await copyConsistently(
    clock,
    () => [store],
    () => undefined,
  )
  const [copy] = logs as readonly [LogCopy]
  await store.write([{ group: 1, entries: entries(61, 90, 2) }], SYNC)
  await store.write([{ group: 1, start: start(90, 2), entries: [] }], SYNC)
  await store.reclaim()
  assert.equal(await contentOf(copy), model.dump())
  await copy.close()
  await store.close()
})

test('writes pause between copying the logs and opening the view, and resume afterwards', async () => {
  const disk = new SimDisk()
  const stores = [await openStore(disk, 'one'), await openStore(disk, 'two')]
  const done: string[] = []
  const write = async (store: FileLogStore, name: string): Promise<void> => {
    await store.write([{ group: 1, start: start(0, 0), entries: entries(1, 1, 1) }], SYNC)
    done.push(name)
  }
  const copying = copyConsistently(
    clock,
    () => stores,
    () => done.push('view'),
  )
  const writes = stores.map((store, at) => write(store, `write ${at}`))
  const { logs } = await copying
  await Promise.all(writes)
  assert.equal(done[0], 'view')
  assert.equal(done.length, 3)
  for (const log of logs) await log.close()
  for (const store of stores) await store.close()
})

test('a log that cannot be paused blocks the others for only two seconds', async () => {
  const slowClock = new ManualClock()
  const store = await openStore(new SimDisk())
  const stuck = { hold: () => new Promise(() => undefined) } as unknown as LogStore
  const copying = copyConsistently(
    slowClock,
    () => [store, stuck],
    () => undefined,
  )
  const refused = assert.rejects(copying, (error) => isPlatformError(error, ERROR_CODES.notReady))
  await new Promise(setImmediate)
  slowClock.advance(2_000)
  await refused
  await store.write([{ group: 1, start: start(0, 0), entries: entries(1, 1, 1) }], SYNC)
  await store.close()
})
