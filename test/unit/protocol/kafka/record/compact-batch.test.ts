// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { runSync } from '#base/async/slicer'
import type { KeepsMessage } from '#contract/client/partition-client'
import { compactBatch } from '../../../../../src/protocol/kafka/record/compact-batch.ts'
import { CODEC } from '../../../../../src/protocol/kafka/record/compression/decompress.ts'
import { BATCH_AT, checksumOf, codecOf, KAFKA_HEADER_BYTES, readInt64 } from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import { encodeHeaders, KafkaBatchWriter } from '../../../../../src/protocol/kafka/record/kafka-batch-writer.ts'
import { openRecords } from '../../../../../src/protocol/kafka/record/kafka-record-cursor.ts'
import { NodeCompression } from '../../../../../src/runtime/node-compression.ts'

const compression = new NodeCompression()
const thin = (batch: Buffer, keeps: KeepsMessage) => runSync(compactBatch(compression, batch, keeps))

/** Five records, a second apart: the third has no key, the fourth an empty key and no value. */
function batchOf(codec: number): Buffer {
  const writer = new KafkaBatchWriter()
  for (const [offset, key] of ['a', 'b', null, '', 'e'].entries()) {
    const value = key === '' ? null : Buffer.alloc(500, offset)
    writer.add(offset, 1000 * (offset + 1), key === null ? null : Buffer.from(key), value, encodeHeaders([['h', 'v']]))
  }
  const plain = writer.finish(false)
  plain.fill(7, BATCH_AT.producer, BATCH_AT.count)
  plain.writeUInt16BE(codec, BATCH_AT.attributes)
  return codec === CODEC.none ? plain : Buffer.concat([plain.subarray(0, KAFKA_HEADER_BYTES), gzipSync(plain.subarray(KAFKA_HEADER_BYTES))])
}

function recordsOf(batch: Buffer): { delta: number; timeMs: number; bytes: Buffer }[] {
  const cursor = runSync(openRecords(compression, batch))
  const records = []
  while (cursor.next())
    records.push({ delta: cursor.offsetDelta, timeMs: cursor.timeMs, bytes: cursor.bytes.subarray(cursor.start, cursor.end) })
  return records
}

for (const name of ['none', 'gzip'] as const)
  test(`compaction preserves surviving records' bytes, offsets and timestamps, and the batch's last offset and producer: codec ${name}`, () => {
    const batch = batchOf(CODEC[name])
    const left = thin(batch, (delta) => delta === 1 || delta === 3)
    assert.ok(typeof left === 'object')
    const { payload, newestMs } = left
    const all = recordsOf(batch)
    assert.deepEqual(recordsOf(payload), [all[1], all[3]])
    assert.deepEqual([newestMs, readInt64(payload, BATCH_AT.newestTime), codecOf(payload)], [4000, 4000, CODEC[name]])
    assert.deepEqual([payload.readInt32BE(BATCH_AT.lastOffsetDelta), payload.readInt32BE(BATCH_AT.length)], [4, payload.length - 12])
    assert.deepEqual(payload.subarray(BATCH_AT.producer, BATCH_AT.count), batch.subarray(BATCH_AT.producer, BATCH_AT.count))
    assert.equal(payload.readUInt32BE(BATCH_AT.crc), checksumOf(payload))
  })

test('an empty key is a key, and only a null value makes a tombstone', () => {
  const seen: unknown[] = []
  const left = thin(batchOf(CODEC.none), (_delta, key, isTombstone) => {
    seen.push([key?.bytes.toString('utf8', key.start, key.end), isTombstone])
    return false
  })
  assert.equal(left, 'none')
  assert.deepEqual(seen, [
    ['a', false],
    ['b', false],
    [undefined, false],
    ['', true],
    ['e', false],
  ])
})

test('a batch that is unreadable or has nothing to remove is unchanged', () => {
  assert.equal(
    thin(batchOf(CODEC.gzip), () => true),
    'all',
  )
  assert.equal(
    thin(batchOf(CODEC.none).subarray(0, -3), () => false),
    'all',
  )
})
