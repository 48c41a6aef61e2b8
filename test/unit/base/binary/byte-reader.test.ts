// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader } from '#base/binary/byte-reader'
import { ByteWriter } from '#base/binary/byte-writer'

const MAX = Number.MAX_SAFE_INTEGER
const ENCODED = ['01', '0203', 'fffffffe', '001fffffffffffff', 'ffffffffffffff0f', '0109', 'c3a9'].join('')

const readerOf = (hex: string): ByteReader => new ByteReader(Buffer.from(hex, 'hex'), (reason) => new Error(`input ${reason}`))

function decode(hex: string): unknown[] {
  const reader = readerOf(hex)
  const fields = [reader.uint8(), reader.uint16(), reader.uint32(), reader.uint64(), reader.varint(), reader.varBytes(), reader.utf8(2)]
  reader.end()
  return fields
}

test('every field type has a fixed encoding, also when the writer grows', () => {
  const writer = new ByteWriter(0).uint8(1).uint16(0x203).uint32(0xffff_fffe).uint64(MAX).varint(MAX).varBytes(Buffer.of(9)).utf8('é')
  assert.equal(writer.take().toString('hex'), ENCODED)
  assert.deepEqual(decode(ENCODED), [1, 0x203, 0xffff_fffe, MAX, MAX, Buffer.of(9), 'é'])
})

test("malformed input throws the caller's error", () => {
  for (let end = 0; end < ENCODED.length; end += 2) assert.throws(() => decode(ENCODED.slice(0, end)), /input is truncated/)
  assert.throws(() => decode(`${ENCODED}0000`), /input has 2 trailing bytes/)
  assert.throws(() => readerOf('0020000000000000').uint64(), /input holds an integer beyond/)
  for (const hex of ['8080808080808010', '808080808080808000']) assert.throws(() => readerOf(hex).varint(), /input holds an integer beyond/)
  assert.throws(() => readerOf('00').list(2, () => 0), /input has an item count of 2/)
})
