// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RefusedPublishers } from '../../../../../src/protocol/mqtt/presence/refused-publishers.ts'

test('repeated closes are delayed up to 30 s, and forgotten with their alarm a minute after the last', () => {
  let nowMs = 0
  let alarm: string | undefined
  const refused = new RefusedPublishers({ monotonic: () => nowMs })
  const check = (): void => refused.reportAlarms({ report: (_name, problem) => (alarm = problem) })
  const delays = Array.from({ length: 9 }, () => refused.add('a\nb', 't'))
  assert.deepEqual(delays, [0, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000])
  assert.equal(refused.add('other', 't'), 0)
  nowMs = 89_999
  check()
  assert.match(alarm ?? '', /: "a\\nb" on "t"\. /)
  nowMs++
  check()
  assert.equal(alarm, undefined)
  assert.equal(refused.add('a\nb', 't'), 0)
})
