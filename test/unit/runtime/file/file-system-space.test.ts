// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FileSystemSpace } from '../../../../src/runtime/file/file-system-space.ts'

const MIB = 1024 * 1024
const notAsked = (): Promise<string> => assert.fail('the system is not asked')

test('blocks are counted in their own size, not in the one that suits reads: free space on virtiofs was 256 times too large', async () => {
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

test('where nobody can tell the size of a block, free space is rather too small than too large', async () => {
  const figures = async () => ({ bsize: MIB, blocks: 2048, bavail: 1024 })
  const silent = new FileSystemSpace('/data', figures, () => Promise.reject(new Error('there is no such command')))
  assert.equal((await silent.measure()).freeBytes, 4 * MIB)
  const strange = new FileSystemSpace('/data', figures, async () => 'no number')
  assert.equal((await strange.measure()).freeBytes, 4 * MIB)
})

test('nothing is asked where the usual block is used, or where Node.js tells its size', async () => {
  const usual = new FileSystemSpace('/data', async () => ({ bsize: 4096, blocks: 20, bavail: 10 }), notAsked)
  assert.deepEqual(await usual.measure(), { freeBytes: 40_960, sizeBytes: 81_920 })
  const told = new FileSystemSpace('/data', async () => ({ bsize: MIB, frsize: 4096, blocks: 20, bavail: 10 }), notAsked)
  assert.deepEqual(await told.measure(), { freeBytes: 40_960, sizeBytes: 81_920 })
})
