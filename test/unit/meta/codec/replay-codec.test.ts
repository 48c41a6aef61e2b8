// SPDX-License-Identifier: Apache-2.0
// D8: replay positions are stored with the cursor, and records without a replay keep their old format.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { decodeCursor, encodeCursor } from '../../../../src/meta/codec/cursor-codec.ts'
import { decodeSubscription, encodeSubscription } from '../../../../src/meta/codec/session-codec.ts'

const SUBSCRIPTION = { filter: 'a/+', qos: 1, noLocal: false, retainAsPublished: true, identifier: 7, since: [{ log: 1, position: 9 }] }
const CURSOR = {
  log: 3,
  next: 10,
  seen: 12,
  inFlight: [
    { position: 4, packetId: 1, order: 0, qos: 2 as const, released: false },
    { position: 5, packetId: 2, order: 1, qos: 1 as const, released: false, share: 77 },
  ],
}

it('a replaying subscription round-trips', () => {
  assert.deepEqual(decodeSubscription(encodeSubscription({ ...SUBSCRIPTION, replay: true })), { ...SUBSCRIPTION, replay: true })
})

it('other subscriptions are written in the first format', () => {
  const bytes = encodeSubscription(SUBSCRIPTION)
  assert.equal(bytes[0], 1)
  assert.deepEqual(decodeSubscription(bytes), SUBSCRIPTION)
})

it('replay positions round-trip together with in-flight messages', () => {
  const cursor = {
    ...CURSOR,
    replays: [
      { filter: 'a/+', next: 2 ** 40 },
      { filter: '#', next: 0 },
    ],
  }
  assert.deepEqual(decodeCursor(encodeCursor(cursor)), cursor)
})

it('a cursor without replays has none', () => {
  assert.deepEqual(decodeCursor(encodeCursor(CURSOR)), CURSOR)
})
