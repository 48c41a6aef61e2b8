// SPDX-License-Identifier: Apache-2.0
// The swap of old and new data, interrupted before each of its renames.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { DataReplacement } from '#backup'
import { NodeDisk } from '#runtime'
import { temporaryDirectory } from '../../cluster/server-process.ts'

const NAMES = ['identity', 'kv', 'peers']
/** Three old files, the marker, two new files, and the directory of the old ones. */
const RENAMES = 7

test('a swap that is interrupted anywhere ends with all new data in place and all old data kept', async (context) => {
  for (let failing = 0; failing < RENAMES; failing++) {
    const disk = await NodeDisk.open(temporaryDirectory(context))
    const replacement = new DataReplacement(disk)
    for (const name of [...NAMES, 'secret']) writeFileSync(disk.fullPath(name), 'old')
    await replacement.request()
    for (const name of ['identity', 'kv']) writeFileSync(`${replacement.newPath}/${name}`, 'new')
    await replacement.commit()

    context.mock.method(disk, 'rename').mock.mockImplementationOnce(() => Promise.reject(new Error('killed')), failing)
    await assert.rejects(replacement.swap(NAMES, 'kept'), /killed/)
    assert.notEqual(await replacement.stage(), undefined)
    await new DataReplacement(disk).swap(NAMES, 'kept')

    const read = (name: string): string => readFileSync(disk.fullPath(name), 'utf8')
    assert.deepEqual(await disk.list(''), ['identity', 'kept', 'kv', 'recovery', 'secret'])
    assert.deepEqual(['identity', 'kv'].map(read), ['new', 'new'])
    assert.deepEqual(
      NAMES.map((name) => read(`kept/${name}`)),
      ['old', 'old', 'old'],
    )
    assert.equal(await replacement.stage(), undefined)
  }
})
