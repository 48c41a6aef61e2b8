// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteCopier } from '#base/binary/byte-copier'

/** In the middle of its memory, at an odd place, as buffers of a pool are. */
const bufferOf = (byteAt: (at: number) => number): Buffer =>
  Buffer.from(Array.from({ length: 420 }, (_, at) => byteAt(at))).subarray(7, 407)

test('copies of every size change the bytes that they name and no others, whether the buffers stay or change', () => {
  const copier = new ByteCopier()
  const sources = [bufferOf((at) => at * 7), bufferOf((at) => 255 - at)]
  const targets = [bufferOf(() => 0), bufferOf(() => 0)]
  for (const [sourceRun, targetRun] of [
    [1000, 1000],
    [1, 1000],
    [9, 13],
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
