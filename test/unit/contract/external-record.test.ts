// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32c } from '#base/binary/crc32c'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import {
  archiveIdOf,
  externalPayloadsOf,
  intakeNameOf,
  parseIntakeName,
  pointersIn,
  withPayloads,
  withPointers,
} from '#contract/record/external-record'
import { ATTRIBUTE, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { DEFAULT_TENANT } from '#contract/record/tenant'

const NAMED = { owner: 'a1b2c3d4e5f6', tenant: DEFAULT_TENANT, epoch: 7, stamp: '00112233445566778899' }
const OBJECT = { archive: archiveIdOf('lake'), ...NAMED }
const FIELDS = { count: 3, newestMs: 7, producer: 5, producerEpoch: 1, firstSequence: 0 }

function mixedBatch(): RecordBatch {
  const builder = new RecordBatchBuilder()
  const append = (topic: string, attributes: number, text: string, sequence = -1): void => {
    const payload = Buffer.from(text)
    builder.append(builder.topic(topic), attributes | ATTRIBUTE.headers, 9, 0, sequence, Buffer.from('headers'), payload, 0, payload.length)
  }
  append('a', 2 | ATTRIBUTE.sequence, 'first secret', 4)
  append('b', 1 | ATTRIBUTE.retain, 'retained')
  append('a', 1, '')
  builder.appendPacked(builder.topic('k'), FIELDS, Buffer.from('packed secret'))
  builder.appendPacked(builder.topic('k'), { ...FIELDS, count: 1, transaction: 'commit' }, Buffer.from('marker'))
  const batch = builder.build()
  batch.stamp(100, 2000, 3)
  return batch
}

test('pointers replace all payloads but retained values and markers, and resolve to the original bytes', () => {
  const batch = mixedBatch()
  const object = Buffer.concat([Buffer.from('earlier'), ...externalPayloadsOf(batch)])
  const stored = RecordBatch.parseForAppend(withPointers(batch, OBJECT, 'earlier'.length).bytes)
  assert.deepEqual([stored.hasPointers, stored.hasPacked, stored.hasRetained, stored.hasSequences], [true, true, true, true])
  assert.deepEqual(
    ['secret', 'retained', 'marker', 'headers'].map((text) => stored.bytes.includes(text)),
    [false, true, true, true],
  )
  const payloads = pointersIn(stored).map((pointer) => {
    const payload = object.subarray(pointer.offset, pointer.offset + pointer.length)
    assert.deepEqual([pointer.object, pointer.crc], [OBJECT, crc32c(payload)])
    return payload
  })
  assert.deepEqual(withPayloads(stored, payloads).bytes, batch.bytes)
})

test('a record that is copied into another batch is still a pointer', () => {
  const stored = withPointers(mixedBatch(), OBJECT, 0)
  const [builder, record] = [new RecordBatchBuilder(), new RecordCursor()]
  record.reset(stored)
  record.next()
  builder.copy(stored, record, builder.topic('a'), stored.basePosition)
  const copy = builder.build()
  assert.deepEqual([copy.hasPacked, pointersIn(copy)], [false, pointersIn(stored).slice(0, 1)])
})

test("an intake object's name gives back its parts", () => {
  assert.deepEqual(parseIntakeName(intakeNameOf(OBJECT)), NAMED)
  assert.equal(parseIntakeName(`${intakeNameOf(OBJECT)}.tmp`), undefined)
})

test("a tenant's pointers name an object in the tenant's folder, and resolve to the original bytes", () => {
  const [batch, object] = [mixedBatch(), { ...OBJECT, tenant: 12 }]
  const stored = RecordBatch.parseForAppend(withPointers(batch, object, 0).bytes)
  assert.deepEqual(
    pointersIn(stored).map((pointer) => pointer.object),
    [object, object],
  )
  assert.deepEqual(withPayloads(stored, externalPayloadsOf(batch)).bytes, batch.bytes)
  assert.equal(intakeNameOf(object), 'intake/a1b2c3d4e5f6/tenants/12/0000000007/00112233445566778899')
  assert.deepEqual(parseIntakeName(intakeNameOf(object)), { ...NAMED, tenant: 12 })
})
