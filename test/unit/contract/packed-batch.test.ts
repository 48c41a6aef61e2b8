// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { crc32c } from '#base/binary/crc32c'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { checksumOfEntry, packedBatch } from '#contract/record/packed-batch'
import { RecordBatch } from '#contract/record/record-batch'

const FIELDS = { count: 3, newestMs: 7, producer: 0, producerEpoch: 0, firstSequence: 0 }

function batchOf(length: number): RecordBatch {
  const payload = createHash('shake128', { outputLength: length }).digest()
  const batch = packedBatch('größe', FIELDS, payload, { from: 21, crc: crc32c(payload, 0, 21) })
  batch.stamp(1000, 2000, 3)
  return batch
}

test('the CRCs that are derived for a packed batch and for its entry are those of their bytes', () => {
  for (const length of [21, 100, 5000, 66_173]) {
    const { bytes } = batchOf(length)
    assert.deepEqual(RecordBatch.parse(bytes).topics, ['größe'])
    for (const entry of [bytes, Buffer.concat([bytes, Buffer.from('a trailer')]), bytes.subarray(0, -1), bytes.subarray(1)])
      assert.equal(checksumOfEntry(entry), crc32c(entry))
  }
})

test('the CRC that is derived for the entry of a batch of plain messages is that of its bytes', () => {
  const builder = new RecordBatchBuilder()
  const payload = Buffer.alloc(3000, 'abc')
  builder.append(builder.topic('t'), 1, 1, 0, -1, Buffer.alloc(0), payload, 0, payload.length)
  const batch = builder.build()
  batch.stamp(1000, 2000, 3)
  for (const entry of [batch.bytes, Buffer.concat([batch.bytes, Buffer.from('a trailer')])])
    assert.equal(checksumOfEntry(entry), crc32c(entry))
})

test('a packed batch that has changed in memory does not match the checksum of its entry', () => {
  const { bytes } = batchOf(5000)
  const sound = crc32c(bytes)
  bytes.fill(0, 3000, 3010)
  assert.equal(checksumOfEntry(bytes), sound)
})
