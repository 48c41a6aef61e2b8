// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FileSystemSpace } from '../../../../src/runtime/file/file-system-space.ts'

const MIB = 1024 * 1024
const notAsked = (): Promise<string> => assert.fail('the system is not asked')

test('free space uses the fragment size, not the preferred I/O size, which was 256 times too large on virtiofs', async () => {
  let asked = 0
  const space = new FileSystemSpace(
    '/data',
    async () => ({ bsize: MIB, blocks: 2048, bavail: 1024 }),
    async () => {
      asked++
      return '4096'
    },
  )
  await space.measure()
  assert.deepEqual(await space.measure(), { freeBytes: 4 * MIB, sizeBytes: 8 * MIB })
  assert.equal(asked, 1)
})

test('free space is underestimated when the block size is unknown', async () => {
  const figures = async () => ({ bsize: MIB, blocks: 2048, bavail: 1024 })
  const silent = new FileSystemSpace('/data', figures, () => Promise.reject(new Error('there is no such command')))
  assert.equal((await silent.measure()).freeBytes, 4 * MIB)
  const strange = new FileSystemSpace('/data', figures, async () => 'no number')
  assert.equal((await strange.measure()).freeBytes, 4 * MIB)
})

test('no extra lookup is made for the usual block size, or when Node.js reports the size', async () => {
  const usual = new FileSystemSpace('/data', async () => ({ bsize: 4096, blocks: 20, bavail: 10 }), notAsked)
  assert.deepEqual(await usual.measure(), { freeBytes: 40_960, sizeBytes: 81_920 })
  const reported = new FileSystemSpace('/data', async () => ({ bsize: MIB, frsize: 4096, blocks: 20, bavail: 10 }), notAsked)
  assert.deepEqual(await reported.measure(), { freeBytes: 40_960, sizeBytes: 81_920 })
})
