// SPDX-License-Identifier: Apache-2.0
// A disk filled by another program must not stop the process.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { FileLogStore, RetryingDisk } from '#raft'
import { SimDisk } from '../../../sim/port/disk.ts'
import { settled } from '../../engine/engine-node.ts'
import { entry } from './log-model.ts'
import { ManualClock } from './manual-clock.ts'

const batchOf = (index: number) => [{ group: 1, entries: [entry(index, 1, Buffer.alloc(400, index))] }]

test('a write to a full disk completes at the same offset once space is free', async () => {
  const disk = new SimDisk()
  const clock = new ManualClock()
  let notified = 0
  const retrying = new RetryingDisk(disk, clock, async () => void notified++)
  const store = new FileLogStore(retrying, clock, { directory: 'wal' })
  await store.open()
  await store.write(batchOf(1), { sync: true })
  disk.setCapacity(disk.bytes(disk.paths()[0] as string).length + 100)
  let isWritten = false
  const writing = store.write(batchOf(2), { sync: true }).then(() => {
    isWritten = true
  })
  for (let times = 0; times < 3; times++) {
    await settled()
    clock.advance(250)
  }
  await settled()
  assert.equal(isWritten, false)
  assert.ok(notified >= 3)
  disk.setCapacity(1_000_000)
  clock.advance(250)
  await writing
  await store.close()
  const again = new FileLogStore(disk.kill(), clock, { directory: 'wal' })
  await again.open()
  assert.equal((await again.read(1, 1, 3, 10_000)).length, 2)
  await again.close()
})

test('a failed sync is never retried, even if the disk was full (R48)', async () => {
  const disk = new SimDisk()
  const file = await new RetryingDisk(disk, new ManualClock(), () => assert.fail('this is not waited for')).open('file', 'create')
  disk.fail('sync')
  await assert.rejects(file.sync(), (error) => isPlatformError(error, ERROR_CODES.diskFailed))
})
