// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MessageKey } from '#contract/client/partition-client'
import { LatestPositions } from '../../../../../src/engine/log/compaction/latest-positions.ts'

/** Embeds the key in unrelated bytes. */
function keyOf(text: string, around = '--'): MessageKey {
  const bytes = Buffer.from(around + text + around, 'latin1')
  return { bytes, start: around.length, end: bytes.length - around.length }
}

test('keys that differ in one bit, or in zeros at their end, are different keys', () => {
  const texts = Array.from({ length: 10 }, (_, length) => '\0'.repeat(length))
  for (let at = 0; at < 9; at++)
    for (let bit = 0; bit < 8; bit++) texts.push(`${'\0'.repeat(at)}${String.fromCharCode(1 << bit)}`.padEnd(9, '\0'))
  for (let number = 0; number < 50_000; number++) texts.push(`device-${number}`)
  const base = 2 ** 40
  const latest = new LatestPositions(base, texts.length, 7)
  for (const [at, text] of texts.entries()) assert.ok(latest.set(keyOf(text), base + at))
  for (const [at, text] of texts.entries()) assert.equal(latest.get(keyOf(text, 'other')), base + at)
  assert.equal(latest.get(keyOf('unknown')), -1)
})

test('a full table updates existing keys, but accepts no new ones', () => {
  const latest = new LatestPositions(0, 2, 7)
  assert.deepEqual(
    ['a', 'b', 'a', 'c'].map((text, position) => latest.set(keyOf(text), position)),
    [true, true, true, false],
  )
  assert.deepEqual([latest.get(keyOf('a')), latest.get(keyOf('c')), latest.set(keyOf('a'), 2 ** 32)], [2, -1, false])
})
