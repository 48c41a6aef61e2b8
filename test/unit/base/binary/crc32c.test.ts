// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { crc32c } from '#base/binary/crc32c'
import { CrcFolder, FOLDED_BYTES_MAX, FOLDED_BYTES_MIN } from '#base/binary/crc32c-fold'
import { joinCrc32c } from '#base/binary/crc32c-join'

test('CRC-32C of the vectors of RFC 3720 B.4', () => {
  assert.equal(crc32c(Buffer.alloc(32)), 0x8a9136aa)
  assert.equal(crc32c(Buffer.alloc(32, 0xff)), 0x62a8ab43)
  assert.equal(crc32c(Buffer.from(Array.from({ length: 32 }, (_, at) => at))), 0x46dd794e)
  assert.equal(crc32c(Buffer.from('123456789')), 0xe3069283)
})

test('CRC-32C continues over pieces of any length', () => {
  const bytes = Buffer.from(Array.from({ length: 100 }, (_, at) => (at * 31) & 0xff))
  for (let cut = 0; cut <= bytes.length; cut++) {
    assert.equal(crc32c(bytes.subarray(cut), crc32c(bytes.subarray(0, cut))), crc32c(bytes))
    assert.equal(crc32c(bytes, crc32c(bytes, 0, 0, cut), cut), crc32c(bytes))
  }
})

test('a long input, which is shortened first, has the CRC of its short pieces', () => {
  assert.notEqual(CrcFolder.open(), undefined, 'this Node.js has WebAssembly with vector instructions')
  const bytes = createHash('shake128', { outputLength: 3 * FOLDED_BYTES_MAX }).digest()
  const inPieces = (seed: number, start: number, end: number): number => {
    let crc = seed
    for (let at = start; at < end; at += 1000) crc = crc32c(bytes, crc, at, Math.min(end, at + 1000))
    return crc
  }
  for (const around of [FOLDED_BYTES_MAX + FOLDED_BYTES_MIN, FOLDED_BYTES_MIN, 2 * FOLDED_BYTES_MAX, 5000, FOLDED_BYTES_MAX]) {
    for (let length = around - 17; length <= around + 17; length++) {
      const start = length % 7
      const seed = length % 2 === 0 ? 0 : bytes.readUInt32BE(length)
      assert.equal(
        crc32c(bytes.subarray(start), seed, start, start + length),
        inPieces(seed, 2 * start, 2 * start + length),
        `${length} bytes`,
      )
    }
  }
})

test('the CRCs of two parts combine into the CRC of the whole', () => {
  const bytes = createHash('shake128', { outputLength: 1_100_000 }).digest()
  for (const cut of [0, 1, 36, 1000]) {
    for (const length of [0, 1, 2, 255, 4096, 66_173, 0xf_ffff, 0x10_0000]) {
      const joined = joinCrc32c(crc32c(bytes, 0, 0, cut), crc32c(bytes, 0, cut, cut + length), length)
      assert.equal(joined, crc32c(bytes, 0, 0, cut + length), `${cut} and ${length} bytes`)
    }
  }
})
