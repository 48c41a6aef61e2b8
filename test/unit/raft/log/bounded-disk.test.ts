// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DiskFile } from '#base/port/disk'
import { BoundedDisk, FileLogStore } from '#raft'
import { SimDisk } from '../../../sim/port/disk.ts'
import { diskSuite } from '../../../suite/disk.ts'
import { entry } from './log-model.ts'
import { ManualClock } from './manual-clock.ts'

/** Counts the files that are open. */
class CountingDisk extends SimDisk {
  openFiles = 0

  override async open(path: string, mode: 'create' | 'open' | 'read'): Promise<DiskFile> {
    const file = await super.open(path, mode)
    this.openFiles++
    const close = file.close.bind(file)
    file.close = async () => {
      await close()
      this.openFiles--
    }
    return file
  }
}

for (const idleMax of [0, 2])
  diskSuite(`bounded to ${idleMax} idle files`, async () => ({ disk: new BoundedDisk(new SimDisk(), idleMax), dispose: async () => {} }))

/** Waits for files that are closed in the background. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

const bytes = (text: string): Buffer => Buffer.from(text)

/** Creates the given number of synced one-byte files. */
async function filled(disk: BoundedDisk, count: number): Promise<readonly DiskFile[]> {
  const files: DiskFile[] = []
  for (let at = 0; at < count; at++) {
    const file = await disk.open(`file-${at}`, 'create')
    await file.write(0, [bytes(String(at))])
    await file.sync()
    files.push(file)
  }
  return files
}

describe('BoundedDisk', () => {
  it('a log keeps no descriptor for each segment that it has closed', async () => {
    const counting = new CountingDisk()
    const store = new FileLogStore(new BoundedDisk(counting, 4), new ManualClock(), { directory: 'log', segmentBytes: 1 })
    await store.open()
    const entries = Array.from({ length: 50 }, (_, at) => entry(at + 1, 1, bytes(String(at))))
    for (const one of entries) await store.write([{ group: 1, entries: [one] }], { sync: true })
    assert.deepEqual(await store.read(1, 1, 51, 1 << 20), entries)
    await settled()
    assert.equal(counting.openFiles, 4)
  })

  it('few files stay open when many are used in turn, and each reads back correctly', async () => {
    const disk = new CountingDisk()
    const files = await filled(new BoundedDisk(disk, 2), 9)
    for (let round = 0; round < 3; round++)
      for (const [at, file] of files.entries()) {
        assert.equal(String(await file.read(0, 9)), String(at))
        assert.ok(disk.openFiles <= 3, `${disk.openFiles} are open`)
      }
    await Promise.all(files.map((file) => file.close()))
    assert.equal(disk.openFiles, 0)
  })

  it('the file that has been idle for longest is closed first', async () => {
    const disk = new CountingDisk()
    const opened: string[] = []
    const open = disk.open.bind(disk)
    disk.open = (path, mode) => {
      opened.push(path)
      return open(path, mode)
    }
    const [first, second, third] = (await filled(new BoundedDisk(disk, 2), 3)) as [DiskFile, DiskFile, DiskFile]
    opened.length = 0
    await second.read(0, 1)
    await third.read(0, 1)
    assert.deepEqual(opened, [])
    await first.read(0, 1)
    await third.read(0, 1)
    await second.read(0, 1)
    assert.deepEqual(opened, ['file-0', 'file-1'])
  })

  it('R48: a write that begins and ends during a sync is not covered by it', async () => {
    let endSync = (): void => {}
    const gate = new Promise<void>((resolve) => {
      endSync = resolve
    })
    const disk = new CountingDisk({ delay: (operation) => (operation === 'sync' ? gate : undefined) })
    const file = await new BoundedDisk(disk, 0).open('a', 'create')
    await file.write(0, [bytes('x')])
    const syncing = file.sync()
    await file.write(1, [bytes('y')])
    endSync()
    await syncing
    await settled()
    assert.equal(disk.openFiles, 1)
  })

  it('R48: a file with writes that are not synced stays open, so that a failed sync is not forgotten', async () => {
    const disk = new CountingDisk()
    const bounded = new BoundedDisk(disk, 0)
    const file = await bounded.open('a', 'create')
    await file.write(0, [bytes('x')])
    await settled()
    assert.equal(disk.openFiles, 1)
    const syncing = file.sync()
    const writing = file.write(1, [bytes('y')])
    await Promise.all([syncing, writing])
    await settled()
    assert.equal(disk.openFiles, 1)
    await file.sync()
    await settled()
    assert.equal(disk.openFiles, 0)
    assert.equal(String(await file.read(0, 9)), 'xy')
    await file.truncate(1)
    await settled()
    assert.equal(disk.openFiles, 1)
    await file.close()
    assert.equal(disk.openFiles, 0)
  })

  it('an unlinked or replaced file stays readable through existing handles', async () => {
    const bounded = new BoundedDisk(new SimDisk(), 0)
    const [first, second] = (await filled(bounded, 2)) as [DiskFile, DiskFile]
    await bounded.remove('file-0')
    assert.equal(String(await first.read(0, 9)), '0')
    assert.equal(await bounded.exists('file-0'), false)
    const other = await bounded.open('other', 'create')
    await other.write(0, [bytes('other')])
    await other.sync()
    await bounded.rename('other', 'file-1')
    assert.equal(String(await second.read(0, 9)), '1')
    assert.equal(String(await other.read(0, 9)), 'other')
  })

  it('concurrent users share one handle, and a failed open can be retried', async () => {
    const disk = new CountingDisk()
    const bounded = new BoundedDisk(disk, 0)
    const [file] = (await filled(bounded, 1)) as [DiskFile]
    const reads = await Promise.all([file.read(0, 1), file.read(0, 1), file.size()])
    assert.deepEqual([String(reads[0]), String(reads[1]), reads[2]], ['0', '0', 1])
    disk.fail('open', 1)
    await assert.rejects(file.read(0, 1), (error) => isPlatformError(error))
    assert.equal(String(await file.read(0, 1)), '0')
    await file.close()
    await assert.rejects(file.read(0, 1), (error) => isPlatformError(error, ERROR_CODES.diskFailed))
  })
})
