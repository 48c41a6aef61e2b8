// SPDX-License-Identifier: Apache-2.0
// Which file writes run inline on the event loop, and which in the thread pool (D-157).
import assert from 'node:assert/strict'
import { mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { InlineWritePolicy } from '../../../../src/runtime/file/inline-write-policy.ts'
import { NodeFile } from '../../../../src/runtime/file/node-file.ts'

/** Each clock read advances by `stepMs`, which is therefore the duration of a sync or write. */
async function openFile(context: TestContext, flags = 'w+') {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-disk-'))
  const path = join(directory, 'log')
  await (await open(path, 'w')).close()
  const handle = await open(path, flags)
  context.after(async () => {
    await handle.close()
    await rm(directory, { recursive: true })
  })
  const time = { nowMs: 0, stepMs: 0 }
  const now = (): number => {
    time.nowMs += time.stepMs
    return time.nowMs
  }
  const inPool = context.mock.method(handle, 'writev').mock
  const poolSyncs = context.mock.method(handle, 'datasync').mock
  const loop = { isCoalescing: false, tryBlock: (): boolean => loop.isCoalescing }
  const file = new NodeFile('log', path, handle, new InlineWritePolicy(now, loop))
  const placeOfSync = async (durationMs = 0, bytes = 5): Promise<'loop' | 'pool'> => {
    await file.write(0, [Buffer.alloc(bytes)])
    const before = poolSyncs.callCount()
    time.stepMs = durationMs
    await file.sync()
    time.stepMs = 0
    return poolSyncs.callCount() === before ? 'loop' : 'pool'
  }
  const placeOfWrite = async (offset = 0, ...buffers: Buffer[]): Promise<'loop' | 'pool'> => {
    const before = inPool.callCount()
    await file.write(offset, buffers.length > 0 ? buffers : [Buffer.from('entry')])
    return inPool.callCount() === before ? 'loop' : 'pool'
  }
  return { file, path, time, loop, handle, placeOfWrite, placeOfSync }
}

test('the loop makes one small write after each quick sync, and the file has the bytes of all writes', async (context) => {
  const { file, path, placeOfWrite } = await openFile(context)
  assert.equal(await placeOfWrite(0, Buffer.from('one ')), 'pool')
  await file.sync()
  assert.equal(await placeOfWrite(4, Buffer.from('two'), Buffer.alloc(0), Buffer.from(' ')), 'loop')
  assert.equal(await placeOfWrite(8, Buffer.from('three')), 'pool')
  assert.equal(await readFile(path, 'latin1'), 'one two three')
})

test('a write uses the thread pool if it is large, or has more buffers than one system call accepts', async (context) => {
  const { file, path, placeOfWrite } = await openFile(context)
  await file.sync()
  assert.equal(await placeOfWrite(0, ...Array(3000).fill(Buffer.from('x'))), 'pool')
  assert.equal(await readFile(path, 'latin1'), 'x'.repeat(3000))
  await file.sync()
  assert.equal(await placeOfWrite(0, Buffer.alloc(128 * 1024)), 'loop')
  await file.sync()
  assert.equal(await placeOfWrite(0, Buffer.alloc(128 * 1024 + 1)), 'pool')
})

test('the loop does not write after a slow sync, nor long after a quick one', async (context) => {
  const { file, time, placeOfWrite } = await openFile(context)
  time.stepMs = 30
  await file.sync()
  time.stepMs = 0
  assert.equal(await placeOfWrite(), 'pool')
  await file.sync()
  time.nowMs += 1_000
  assert.equal(await placeOfWrite(), 'pool')
  await file.sync()
  time.nowMs += 900
  assert.equal(await placeOfWrite(), 'loop')
})

test('no write runs inline during a sync, or after a sync that overlapped a write', async (context) => {
  const { file, placeOfWrite } = await openFile(context)
  await file.sync()
  const synced = file.sync()
  assert.equal(await placeOfWrite(), 'pool')
  await synced
  assert.equal(await placeOfWrite(), 'pool')
})

test('a write that blocked the event loop moves writes to the pool for a minute', async (context) => {
  const { file, time, placeOfWrite } = await openFile(context)
  await file.sync()
  time.stepMs = 30
  assert.equal(await placeOfWrite(), 'loop')
  time.stepMs = 0
  time.nowMs += 59_000
  await file.sync()
  assert.equal(await placeOfWrite(), 'pool')
  time.nowMs += 1_000
  await file.sync()
  assert.equal(await placeOfWrite(), 'loop')
})

test('a write that fails on the loop is reported with the path of the file', async (context) => {
  const { file, path, placeOfWrite } = await openFile(context, 'r')
  await file.sync()
  await assert.rejects(placeOfWrite(), (error: unknown) => isPlatformError(error, ERROR_CODES.diskFailed) && error.message.includes(path))
})

test('the loop syncs only its own write, and only while it coalesces turns', async (context) => {
  const { file, loop, placeOfSync } = await openFile(context)
  await file.sync()
  assert.equal(await placeOfSync(), 'pool')
  loop.isCoalescing = true
  assert.equal(await placeOfSync(), 'loop')
  assert.equal(await placeOfSync(0, 1024 * 1024), 'pool')
})

test('syncs that are slow on average move to the pool for some seconds', async (context) => {
  const { file, time, loop, placeOfSync } = await openFile(context)
  await file.sync()
  loop.isCoalescing = true
  for (let count = 0; count < 60; count++) assert.equal(await placeOfSync(count % 2 === 0 ? 4 : 0), 'loop')
  for (let count = 0; count < 26; count++) assert.equal(await placeOfSync(4), 'loop')
  assert.equal(await placeOfSync(), 'pool')
  time.nowMs += 6_000
  await file.sync()
  assert.equal(await placeOfSync(), 'loop')
})

test('after a sync has failed on the loop, all later syncs fail', async (context) => {
  const { file, loop, handle, placeOfWrite } = await openFile(context)
  await file.sync()
  loop.isCoalescing = true
  await placeOfWrite()
  const badDescriptor = context.mock.getter(handle, 'fd', () => 0x7fff_ffff).mock
  await assert.rejects(file.sync(), /EBADF/)
  badDescriptor.restore()
  await assert.rejects(file.sync(), (error: unknown) => isPlatformError(error, ERROR_CODES.diskFailed))
})
