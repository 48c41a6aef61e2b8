// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { FileLogStore, SegmentVerifier, soleMemberLog } from '#raft'
import { NodeClock, NodeDisk } from '#runtime'
import { segmentName } from '../../../../../src/raft/log/file/frame.ts'
import { temporaryDirectory } from '../../../../cluster/server-process.ts'

function flawIn(file: Buffer, chunkBytes: number): string | undefined {
  const verifier = new SegmentVerifier()
  for (let at = 0; at < file.length; at += chunkBytes) verifier.push(file.subarray(at, at + chunkBytes))
  return verifier.flaw
}

test('a change of any byte is found, however the file is cut into chunks', async (context) => {
  const disk = await NodeDisk.open(temporaryDirectory(context))
  const store = new FileLogStore(disk, new NodeClock(), { directory: 'wal' })
  await store.open()
  await store.write([soleMemberLog(7, 1, { index: 1, term: 1 })], { sync: false })
  const entries = ['first', '', 'third'].map((text, at) => ({ index: at + 2, term: 1, kind: 'normal' as const, data: Buffer.from(text) }))
  await store.write([{ group: 7, entries }], { sync: true })
  await store.close()
  const file = readFileSync(disk.fullPath(`wal/${segmentName(0)}`))

  for (const chunkBytes of [1, 37, file.length]) {
    assert.equal(flawIn(file, chunkBytes), undefined)
    for (const [at, byte] of file.entries())
      assert.match(flawIn(Buffer.from(file).fill(byte ^ 1, at, at + 1), chunkBytes) ?? '', /is corrupt/, `byte ${at}`)
  }
})
