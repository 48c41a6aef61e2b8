// SPDX-License-Identifier: Apache-2.0
// A MANIFEST whose last record RocksDB wrote twice, because the disk was full for a moment.
import assert from 'node:assert/strict'
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { repeatedRecordAt } from '../../../../src/runtime/rocksdb/rocksdb-manifest.ts'
import { maskedChecksum } from '../../../../src/runtime/rocksdb/table/table-format.ts'
import { ALL, openSample, readAll, writeSample } from './sample-store.ts'

function recordOf(dataBytes: number): Buffer {
  const record = Buffer.from(Array.from({ length: 7 + dataBytes }, (_, at) => (at === 6 ? 1 : 7 * at)))
  record.writeUInt16LE(dataBytes, 4)
  record.writeUInt32LE(maskedChecksum(record, 6, record.length))
  return record
}

for (const { where, valid, write } of [
  { where: 'inside a block', valid: recordOf(50), write: recordOf(40) },
  { where: 'after the padding of a block', valid: recordOf(32 * 1024 - 10), write: Buffer.concat([Buffer.alloc(3), recordOf(40)]) },
]) {
  test(`a record ${where} that was cut anywhere and written again is recognized`, () => {
    for (let cut = 1; cut < write.length; cut++)
      assert.equal(repeatedRecordAt(Buffer.concat([valid, write.subarray(0, cut), write])), valid.length, `cut at ${cut}`)
    assert.equal(repeatedRecordAt(Buffer.concat([valid, write.subarray(0, 30), write.subarray(0, 25)])), valid.length)
  })

  test(`a corrupt record ${where} is not, nor is a repeated one that others follow`, () => {
    assert.equal(repeatedRecordAt(Buffer.concat([valid, write])), undefined)
    assert.equal(repeatedRecordAt(Buffer.concat([valid, write.subarray(0, 20), write, recordOf(9)])), undefined)
    for (const rest of [[], [recordOf(41)]])
      for (let bit = 0; bit < 8 * write.length; bit++) {
        const corrupt = Buffer.from(write)
        corrupt[bit >> 3]! ^= 1 << (bit & 7)
        assert.equal(repeatedRecordAt(Buffer.concat([valid, corrupt, ...rest])), undefined, `bit ${bit}`)
      }
  })
}

test('R49: such a store opens with all its rows, warns, and keeps the original file', async (context) => {
  const parent = mkdtempSync(join(tmpdir(), 'robustmq-kv-'))
  context.after(() => rmSync(parent, { recursive: true }))
  const directory = join(parent, 'kv')
  const rows = await writeSample(directory)
  const name = readFileSync(join(directory, 'CURRENT'), 'utf8').trim()
  appendFileSync(join(directory, name), Buffer.concat([recordOf(90).subarray(0, 45), recordOf(90)]))
  const torn = readFileSync(join(directory, name))
  const warnings: string[] = []
  const kv = await openSample(directory, { logger: { log: (_level, message) => warnings.push(message) } })
  assert.deepEqual(await readAll(kv.iterate(ALL)), rows)
  await kv.close()
  assert.match(warnings.join(), /no data is lost/)
  assert.deepEqual(readFileSync(join(directory, `torn-${name}`)), torn)
})
