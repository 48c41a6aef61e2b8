// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { LARGE, runSync } from '#base/async/slicer'
import { NodeCompression } from '#runtime'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { admitBatch } from '../../../../../src/protocol/kafka/produce/batch-check.ts'
import { BatchRefusal } from '../../../../../src/protocol/kafka/produce/batch-refusal.ts'
import { CODEC } from '../../../../../src/protocol/kafka/record/compression/decompress.ts'
import { BATCH_AT, checksumOf, KAFKA_HEADER_BYTES, readInt64, writeInt64 } from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import type { ProduceRules } from '../../../../../src/protocol/kafka/topic/topic.ts'
import { HandClock } from '../../../hand-clock.ts'
import { emptyHeaders } from '../record/dense-batches.ts'
import { RULES } from '../record/fake-logs.ts'
import { changed, compressed, messagesIn, SENT_MS, sentBatch } from '../record/sent-batch.ts'

const PORTS = { clock: new HandClock(5000), compression: new NodeCompression() }
const GOOD = sentBatch(
  [
    { key: 'k', value: 'a', timeMs: SENT_MS + 9 },
    { value: 'b', headers: [['h', 'v']] },
  ],
  { producer: 0, epoch: 2, sequence: 7 },
)
const admit = (batch: Buffer, rules: Partial<ProduceRules> = {}, version = 11) =>
  runSync(admitBatch(PORTS, batch, { ...RULES, ...rules }, version))
const withAttributes = (attributes: number): Buffer => changed(GOOD, (batch) => batch.writeUInt16BE(attributes, BATCH_AT.attributes))

function errorOf(...given: Parameters<typeof admit>): number {
  const result = admit(...given)
  return result instanceof BatchRefusal ? result.error : KAFKA_ERROR.none
}

test("validation yields a batch's message count, maximum timestamp and producer", () => {
  assert.deepEqual(admit(Buffer.from(GOOD)), { count: 2, newestMs: SENT_MS + 9, producer: 1, producerEpoch: 2, firstSequence: 7 })
  assert.deepEqual(admit(sentBatch([{ value: '', timeMs: -1 }])), {
    count: 1,
    newestMs: 0,
    producer: 0,
    producerEpoch: 0,
    firstSequence: 0,
  })
})

test('an invalid batch is rejected with the matching Kafka error code', () => {
  const { corruptMessage, invalidRecord, messageTooLarge, unsupportedCompressionType, invalidTimestamp } = KAFKA_ERROR
  const cases: readonly (readonly [string, number, ...Parameters<typeof admit>])[] = [
    ['nothing', invalidRecord, Buffer.alloc(0)],
    ['an old format', invalidRecord, Buffer.from(GOOD).fill(1, BATCH_AT.magic, BATCH_AT.crc)],
    ['an unknown format', corruptMessage, Buffer.from(GOOD).fill(3, BATCH_AT.magic, BATCH_AT.crc)],
    ['cut', invalidRecord, GOOD.subarray(0, -1)],
    ['a base offset', invalidRecord, changed(GOOD, (batch) => writeInt64(batch, 5, 0))],
    ['a changed byte', corruptMessage, Buffer.from(GOOD).fill('x', GOOD.length - 1)],
    ['two batches', invalidRecord, Buffer.concat([GOOD, GOOD])],
    ['too large', messageTooLarge, GOOD, { batchBytesMax: GOOD.length - 1 }],
    ['control', invalidRecord, withAttributes(0x20)],
    [
      'transactional without a producer',
      KAFKA_ERROR.invalidRecord,
      changed(withAttributes(0x10), (copy) => copy.writeBigInt64BE(-1n, BATCH_AT.producer)),
    ],
    ['append time', invalidTimestamp, withAttributes(0x08), { hasAppendTime: true }],
    ['an unknown codec', unsupportedCompressionType, withAttributes(5)],
    ['zstd in an old version', unsupportedCompressionType, withAttributes(CODEC.zstd), {}, 6],
    ['a wrong count', invalidRecord, changed(GOOD, (batch) => batch.writeInt32BE(3, BATCH_AT.count))],
    ['no sequence', invalidRecord, changed(GOOD, (batch) => batch.writeInt32BE(-1, BATCH_AT.firstSequence))],
    ['a huge producer', invalidRecord, changed(GOOD, (batch) => batch.writeInt32BE(0x7fff_ffff, BATCH_AT.producer))],
    ['a huge time', invalidTimestamp, changed(GOOD, (batch) => batch.writeInt32BE(0x7fff_ffff, BATCH_AT.baseTime))],
    ['a record that is cut', invalidRecord, changed(GOOD.subarray(0, -1), () => {})],
    ['bytes behind the records', invalidRecord, changed(Buffer.concat([GOOD, Buffer.of(0)]), () => {})],
    ['corrupt gzip', invalidRecord, compressed(GOOD, CODEC.gzip, (records) => gzipSync(records).fill(0, 0, 1))],
    [
      'more compressed records than counted',
      invalidRecord,
      compressed(GOOD, CODEC.gzip, (records) => gzipSync(Buffer.concat([records, records]))),
    ],
    ['corrupt, with validation off', KAFKA_ERROR.none, withAttributes(CODEC.lz4), { trustsCompressed: true }],
    ['no key in a compacted topic', invalidRecord, compressed(GOOD, CODEC.gzip, gzipSync), { isCompacted: true }],
  ]
  for (const [name, expected, ...given] of cases) assert.equal(errorOf(...given), expected, name)
  assert.equal(errorOf(Buffer.from(GOOD), { batchBytesMax: GOOD.length }), KAFKA_ERROR.none)
})

test('the records without a key are named when a compacted topic refuses their batch, up to 100 of them', () => {
  const culpritsOf = (batch: Buffer): readonly number[] => (admit(batch, { isCompacted: true }) as BatchRefusal).invalidRecords
  assert.deepEqual(culpritsOf(sentBatch(['a', { key: 'k', value: 'b' }, 'c'])), [0, 2])
  assert.equal(culpritsOf(sentBatch(Array.from({ length: 150 }, String))).length, 100)
})

test('a batch with any one corrupt byte is either rejected or readable', () => {
  for (let at = BATCH_AT.attributes + 2; at < GOOD.length; at++) {
    for (const byte of [0, 1, 0x7f, 0x80, 0xff]) {
      const batch = changed(GOOD, (copy) => copy.fill(byte, at, at + 1))
      if (errorOf(batch) === KAFKA_ERROR.none)
        assert.deepEqual(
          messagesIn(batch).map(({ offset }) => offset),
          [0, 1],
          `${at - KAFKA_HEADER_BYTES}`,
        )
    }
  }
})

test('a missing maximum timestamp is computed, also from compressed records', () => {
  const batch = changed(compressed(GOOD, CODEC.gzip, gzipSync), (copy) => writeInt64(copy, -1, BATCH_AT.newestTime))
  assert.equal(errorOf(batch), KAFKA_ERROR.none)
  assert.equal(readInt64(batch, BATCH_AT.newestTime), SENT_MS + 9)
  assert.equal(batch.readUInt32BE(BATCH_AT.crc), checksumOf(batch))
})

test('in a topic with LogAppendTime all messages get the time of the node', () => {
  const batch = Buffer.from(GOOD)
  assert.equal(errorOf(batch, { hasAppendTime: true }), KAFKA_ERROR.none)
  assert.deepEqual(
    messagesIn(batch).map(({ timeMs }) => timeMs),
    [5000, 5000],
  )
  assert.equal(batch.readUInt32BE(BATCH_AT.crc), checksumOf(batch))
})

test('a batch that expands to 8 MiB is validated in slices as large work, and one above 64 MiB is refused', () => {
  const batch = emptyHeaders(sentBatch(['']), 64)
  const pauses = [...admitBatch(PORTS, batch, RULES, 11)]
  assert.ok(pauses.indexOf(LARGE) <= 20 && pauses.lastIndexOf(LARGE) >= 63, 'a pause for each block')
  assert.equal(pauses.length - 1 - pauses.lastIndexOf(LARGE), 6, 'pauses among the headers of one record')
  assert.equal(errorOf(batch), KAFKA_ERROR.none)
  assert.equal(errorOf(emptyHeaders(sentBatch(['']), 513)), KAFKA_ERROR.messageTooLarge)
})

test('an uncompressed batch of the default maximum size is validated without a pause', () => {
  assert.deepEqual([...admitBatch(PORTS, sentBatch(new Array(1000).fill('x'.repeat(1000))), RULES, 11)], [])
})

test('timestamp bounds apply to every record that has a timestamp, also in a trusted compressed batch', () => {
  const rules = { timestampBounds: { beforeMs: 1000, afterMs: 10 }, trustsCompressed: true }
  const errors = [3999, 4000, 5010, 5011, -1].map((timeMs) =>
    errorOf(
      compressed(
        sentBatch([
          { value: 'a', timeMs: 5000 },
          { value: 'b', timeMs },
        ]),
        1,
        gzipSync,
      ),
      rules,
    ),
  )
  const { none, invalidTimestamp } = KAFKA_ERROR
  assert.deepEqual(errors, [invalidTimestamp, none, none, invalidTimestamp, none])
})

test('every record with an untimely timestamp is named', () => {
  const batch = sentBatch([5000, 1, 5000, 2].map((timeMs) => ({ value: 'v', timeMs })))
  const { error, invalidRecords } = admit(batch, { timestampBounds: { beforeMs: 10, afterMs: 10 } }) as BatchRefusal
  assert.deepEqual([error, invalidRecords], [KAFKA_ERROR.invalidTimestamp, [1, 3]])
})

test('a batch that is marked with its append time gets the timestamps of its records in a CreateTime topic', () => {
  const batch = withAttributes(0x08)
  assert.equal(errorOf(batch), KAFKA_ERROR.none)
  assert.deepEqual(messagesIn(batch), messagesIn(GOOD))
  assert.equal(batch.readUInt32BE(BATCH_AT.crc), checksumOf(batch))
})

test('max.decompressed.message.bytes limits each record of a compressed batch, even a trusted one', () => {
  const rules = { decompressedBytesMax: 1000, trustsCompressed: true }
  const batchOf = (bytes: number): Buffer => sentBatch(['a', 'a'.repeat(bytes)])
  const errors = [993, 994].map((bytes) => errorOf(compressed(batchOf(bytes), CODEC.gzip, gzipSync), rules))
  assert.deepEqual([...errors, errorOf(batchOf(994), rules)], [KAFKA_ERROR.none, KAFKA_ERROR.invalidRecord, KAFKA_ERROR.none])
})
