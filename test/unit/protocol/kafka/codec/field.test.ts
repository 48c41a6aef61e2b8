// SPDX-License-Identifier: Apache-2.0
// Messages are encoded and decoded according to their schema, in every version.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  array,
  type Field,
  int32,
  int64,
  list,
  memoized,
  nullableBytes,
  string,
  struct,
} from '../../../../../src/protocol/kafka/codec/field.ts'
import { ELEMENTS_MAX, WireReader } from '../../../../../src/protocol/kafka/codec/wire-reader.ts'
import { WireWriter } from '../../../../../src/protocol/kafka/codec/wire-writer.ts'

function written<Read, Written>(field: Field<Read, Written>, value: Written, version = 0, isFlexible = false): Buffer {
  const writer = Object.assign(new WireWriter(), { version, isFlexible })
  field.write(writer, value)
  return Buffer.concat(writer.finish())
}

const read = <Read, Written>(field: Field<Read, Written>, bytes: Buffer, version = 0, isFlexible = false): Read =>
  field.read(Object.assign(new WireReader(bytes), { version, isFlexible }))

const TOPIC = struct({ name: string, epoch: int32.since(2, -1), partitions: array(int32) })

test('each version has its own fields, and flexible versions use compact lengths and tagged fields', () => {
  const topic = { name: 'ab', epoch: 7, partitions: [1] }
  assert.equal(written(TOPIC, topic, 1).toString('hex'), '000261620000000100000001')
  assert.equal(written(TOPIC, topic, 2, true).toString('hex'), '03616200000007020000000100')
  assert.deepEqual(read(TOPIC, written(TOPIC, topic, 1), 1), { ...topic, epoch: -1 })
})

test('a memoized field encodes a frozen value once per version, and any other value each time', (context) => {
  const topic = { name: 'ab', epoch: 7, partitions: [1] }
  const frozen = Object.freeze({ ...topic })
  const expected = [written(TOPIC, topic, 1), written(TOPIC, topic, 2, true)]
  const field = memoized(TOPIC)
  const names = context.mock.method(WireWriter.prototype, 'string')

  for (const value of [frozen, frozen, frozen, topic, topic])
    assert.deepEqual([written(field, value, 1), written(field, value, 2, true)], expected)

  assert.equal(names.mock.callCount(), 2 + 4)
})

test('tagged fields that a newer client adds are skipped', () => {
  const tagged = Buffer.from('036162000000070101050200ff0000002a', 'hex')
  const reader = Object.assign(new WireReader(tagged), { version: 2, isFlexible: true })
  assert.deepEqual(TOPIC.read(reader), { name: 'ab', epoch: 7, partitions: [] })
  assert.equal(reader.int32(), 42)
})

test('64 bits hold negative offsets, large ones, and the highest that clients send', () => {
  for (const value of [-2, -1, 0, 2 ** 31, 2 ** 32 + 5, Number.MAX_SAFE_INTEGER]) assert.equal(read(int64, written(int64, value)), value)
  const highest = Buffer.from('7fffffffffffffff', 'hex')
  assert.deepEqual(written(int64, read(int64, highest)), highest)
})

test('large record sets are emitted uncopied between the surrounding fields', () => {
  const records = Buffer.alloc(100_000, 7)
  const writer = new WireWriter()
  const shape = struct({ records: nullableBytes, after: string })
  shape.write(writer, { records: [Buffer.from('x'), records], after: 'y'.repeat(5000) })
  assert.ok(writer.finish().includes(records))
  assert.deepEqual(read(shape, Buffer.concat(writer.finish())), {
    records: Buffer.concat([Buffer.from('x'), records]),
    after: 'y'.repeat(5000),
  })
})

test('counts and lengths that exceed the input are rejected before allocation', () => {
  assert.throws(() => read(array(int32), Buffer.from('7fffffff', 'hex')), /more elements than the request has bytes/)
  assert.throws(() => read(nullableBytes, Buffer.from('7fffffff00', 'hex')), /ends in the middle/)
  assert.throws(() => read(string, Buffer.from('ffffffffff7f', 'hex'), 0, true), /more than five bytes/)
  const many = list({ partitions: array(int32) })
  const bytes = written(many, [{ partitions: new Array(ELEMENTS_MAX - 2).fill(0) }, { partitions: [0] }])
  assert.throws(() => read(many, bytes), /names more than/)
})
