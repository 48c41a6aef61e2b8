// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RoutingTable } from '#base/routing-table'
import { SimRandom } from '../../sim/world/random.ts'

const tableOf = (...routes: readonly (readonly [number, number])[]): RoutingTable<number> =>
  new RoutingTable(routes.map(([modulus, remainder], target) => ({ modulus, remainder, target })))

test('a uniform table finds the data that released versions placed by remainder', () => {
  const random = new SimRandom(1)
  const hashes = [0, 2 ** 32 - 1, Number.MAX_SAFE_INTEGER, ...Array.from({ length: 200 }, () => random.uint32())]
  for (let count = 1; count <= 64; count++) {
    const table = RoutingTable.uniform([...Array(count).keys()])
    for (const hash of hashes) assert.equal(table.route(hash), hash % count)
  }
})

test('a split moves half of one route and nothing else', () => {
  const table = tableOf([3, 0], [6, 1], [3, 2], [6, 4])
  assert.deepEqual(
    Array.from({ length: 12 }, (_, hash) => table.route(hash)),
    [0, 1, 2, 0, 3, 2, 0, 1, 2, 0, 3, 2],
  )
})

test('gaps and overlaps are refused', () => {
  assert.throws(() => tableOf([2, 0], [4, 1]), /exactly one route/)
  assert.throws(() => tableOf([2, 0], [2, 1], [4, 1]), /exactly one route/)
  assert.throws(() => tableOf([2, 0], [3, 1]), /divides/)
})
