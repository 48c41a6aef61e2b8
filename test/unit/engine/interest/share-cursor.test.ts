// SPDX-License-Identifier: Apache-2.0
// Requeueing in a shared subscription: its order against a simple model, and its cost.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Heap } from '#base/collection/heap'
import { ShareCursor } from '../../../../src/engine/interest/share-cursor.ts'
import { SimRandom } from '../../../sim/world/random.ts'

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at)

it('offers each requeued, unfinished position once, in ascending order', () => {
  const random = new SimRandom(1)
  const cursor = new ShareCursor(100, upTo(100), false)
  const model = new Set<number>()
  for (let step = 0; step < 5_000; step++) {
    const position = random.range(0, 99)
    if (random.chance(0.5)) {
      cursor.requeue([position, position])
      if (cursor.isOpen(position)) model.add(position)
    } else {
      if (random.chance(0.05)) cursor.finish(position)
      else cursor.dequeue(new Set([position]))
      model.delete(position)
    }
    const count = random.range(1, 20)
    assert.deepEqual(cursor.requeued(count), [...model].sort((a, b) => a - b).slice(0, count))
    assert.equal(cursor.hasRequeued, model.size > 0)
  }
})

it('takes two heap insertions for a record, however long the backlog is', (context) => {
  const push = context.mock.method(Heap.prototype, 'push')
  const positions = upTo(2_000)
  const cursor = new ShareCursor(positions.length, positions, false)
  for (const position of positions.toReversed()) cursor.requeue([position])
  while (cursor.hasRequeued) cursor.dequeue(new Set(cursor.requeued(10)))
  assert.equal(push.mock.callCount(), 2 * positions.length)
})
