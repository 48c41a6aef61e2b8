// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BoundedMap } from '#base/collection/bounded-map'

test('a full map keeps its entries on an update, and forgets them for a new key', () => {
  const map = new BoundedMap<string, number>(2).set('a', 1).set('b', 2).set('a', 3)
  assert.deepEqual(Object.fromEntries(map), { a: 3, b: 2 })
  map.set('c', 4)
  assert.deepEqual(Object.fromEntries(map), { c: 4 })
})
