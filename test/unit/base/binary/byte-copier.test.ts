// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteCopier, copyByViews, viewOf } from '#base/binary/byte-copier'

/** A buffer at an odd offset in its backing memory, like a pooled buffer. */
const bufferOf = (byteAt: (at: number) => number): Buffer =>
  Buffer.from(Array.from({ length: 420 }, (_, at) => byteAt(at))).subarray(7, 407)

test('copies of every size change only their target range, with reused or changing buffers', () => {
  const copier = new ByteCopier()
  const sources = [bufferOf((at) => at * 7), bufferOf((at) => 255 - at)]
  const targets = [bufferOf(() => 0), bufferOf(() => 0)]
  for (const [sourceRun, targetRun] of [
    [1000, 1000],
    [1, 1000],
    [9, 13],
    [19, 29],
  ] as const) {
    for (let size = 0; size <= 300; size++) {
      const source = sources[Math.floor(size / sourceRun) % 2] as Buffer
      const target = (targets[Math.floor(size / targetRun) % 2] as Buffer).fill(0xee)
      const [start, to] = [size % 5, size % 11]
      const expected = Buffer.from(target)
      source.copy(expected, to, start, start + size)
      assert.equal(copier.copy(target, to, source, start, start + size), to + size)
      assert.deepEqual(target, expected)
    }
  }
})

test('bytes that would be a NaN, a negative zero or an infinity as a double are copied as they are, also by optimized code', () => {
  const doubles = ['010000000000f07f', 'fffff7fffffff7ff', 'efbeadde0000f8ff', '0000000000000080', '000000000000f0ff', '0100000000000000']
  const target = Buffer.alloc(64)
  for (const double of doubles)
    for (let at = 0; at <= 56; at += 8) {
      const source = Buffer.alloc(64, 'payload ')
      source.write(double, at, 'hex')
      const [from, to] = [viewOf(source), viewOf(target)]
      for (let round = 0; round < 20_000; round++) {
        target[at] = 0xee
        copyByViews(to, 0, from, 0, 64)
        if (round % 1000 === 0) assert.deepEqual(target, source)
      }
    }
})
