// SPDX-License-Identifier: Apache-2.0
// Removing the directories that a restore has written.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { removeDirectory } from '#backup'
import { SimDisk } from '../../sim/port/disk.ts'
import { SimRandom } from '../../sim/world/random.ts'

it('the files of a removed directory do not return after a power loss', async () => {
  const disk = new SimDisk()
  await disk.makeDirectory('wal')
  await (await disk.open('wal/1.log', 'create')).close()
  await disk.syncDirectory('wal')
  await removeDirectory(disk, 'wal')
  assert.deepEqual(disk.crash(new SimRandom(1)).paths(), [])
})
