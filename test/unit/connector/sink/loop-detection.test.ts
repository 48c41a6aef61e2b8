// SPDX-License-Identifier: Apache-2.0
// Which messages sinks and sources forward without `hops_max`.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MessageProperties } from '#contract/client/message-client'
import {
  type BridgeRoute,
  markEntering,
  markedVia,
  markLeaving,
  mayEnter,
  mayLeave,
  receivedFrom,
} from '../../../../src/connector/sink/loop-detection.ts'

/** Each cluster's host has the name of its id. */
const route = (cluster: string, peer: string, hopsMax?: number): BridgeRoute => ({ cluster, peer, url: `mqtt://${peer}`, hopsMax })
const pushed = (by: BridgeRoute, before: MessageProperties = {}) => ({ userProperties: markLeaving(before, by) })
const pulled = (by: BridgeRoute, before: MessageProperties = {}) => ({ userProperties: markEntering(receivedFrom(before, by), by) })

test('a message travels on, along a chain of connectors', () => {
  const linked = { userProperties: markedVia({}, 'edge') }
  assert.ok(mayLeave(linked, route('hub', 'cloud')))
  assert.ok(mayEnter(linked, route('other', 'hub')))
  assert.ok(mayLeave(pulled(route('a', 'site')), route('a', 'cloud')))
  assert.ok(mayEnter(pushed(route('a', 'middle')), route('b', 'middle')))
  assert.ok(mayEnter(pulled(route('b', 'a')), route('c', 'b')))
  let message: MessageProperties = {}
  for (let hop = 0; hop < 20; hop++) {
    const next = route(`n${hop}`, `n${hop + 1}`)
    assert.ok(mayLeave(message, next))
    message = pushed(next, message)
  }
  assert.ok(!mayLeave(message, route('n20', 'n3')), 'a ring ends')
})

test('a message does not return, whichever side has the sink and the source', () => {
  const [ab, ba] = [route('a', 'b'), route('b', 'a')]
  assert.ok(!mayEnter(pushed(ab), ab))
  assert.ok(!mayLeave(pulled(ab), ab))
  assert.ok(!mayLeave(pushed(ab), ba))
  assert.ok(!mayEnter(pulled(ab), ba))
  assert.ok(!mayLeave(pushed(ba, pushed(ab)), { ...ab, peer: undefined }), 'a peer without an id gets no second copy')
})

test('hops_max decides where it is set', () => {
  assert.ok(!mayLeave(pulled(route('a', 'site')), route('a', 'cloud', 1)))
  assert.ok(mayLeave(pushed(route('a', 'b')), route('b', 'c', 2)))
  assert.ok(mayEnter(pulled(route('a', 'site')), route('b', 'a', 2)))
})
