// SPDX-License-Identifier: Apache-2.0
// The limit on the levels of all filters in one packet, which bounds the time to decode it.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runSync } from '#base/async/slicer'
import { PropertyCursor, READER_LIMITS, VIOLATION } from '../../../../../src/protocol/mqtt/codec/index.ts'
import { decodeUnsubscribe } from '../../../../../src/protocol/mqtt/codec/read/subscribe.ts'

const FILTER = '/'.repeat(249)

function decode(count: number): unknown {
  const field = Buffer.concat([Buffer.of(0, FILTER.length), Buffer.from(FILTER)])
  const body = Buffer.concat([Buffer.of(0, 1), ...new Array(count).fill(field)])
  return runSync(decodeUnsubscribe(body, 0, body.length, 4, new PropertyCursor(0), READER_LIMITS))
}

it('a packet may have 2,000,000 filter levels, and no more', () => {
  assert.deepEqual(decode(8_000), { packetId: 1, filters: new Array(8_000).fill(FILTER), userProperties: [] })
  assert.equal(decode(8_001), VIOLATION.filterLevels)
})
