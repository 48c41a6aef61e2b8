// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SubscribePacket } from '../../../../../src/protocol/mqtt/codec/index.ts'
import { readReplay } from '../../../../../src/protocol/mqtt/subscribe/replay-request.ts'

const asking = (...values: readonly string[]): SubscribePacket => ({
  packetId: 1,
  identifier: 0,
  filters: [],
  userProperties: [['other', 'x'], ...values.map((value) => ['replay-from', value] as const)],
})

test('D8: replay-from specifies a start position', () => {
  const beginnings = {
    earliest: { kind: 'earliest' },
    latest: { kind: 'latest' },
    '0': { kind: 'offset', offset: 0 },
    '9007199254740991': { kind: 'offset', offset: Number.MAX_SAFE_INTEGER },
    '1970-01-01T00:00:00.001Z': { kind: 'time', timeMs: 1 },
  }
  for (const [value, start] of Object.entries(beginnings)) assert.deepEqual(readReplay(asking(value)), { kind: 'read', start }, value)
  assert.deepEqual(readReplay(asking()), { kind: 'read', start: undefined })
})

test('D8: an invalid or repeated start position is malformed', () => {
  for (const values of [[''], ['first'], ['-1'], ['1.5'], ['9007199254740993'], ['2026-01-01'], ['earliest', 'earliest']])
    assert.equal(readReplay(asking(...values)).kind, 'malformed', values.join())
})
