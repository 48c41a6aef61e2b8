// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FilterList } from '#base/collection/filter-list'
import { COVER_MAX, TopicSelection } from '../../../../../src/protocol/amqp/topic/topic-selection.ts'
import { SimRandom } from '../../../../sim/world/random.ts'

const matches = (filters: readonly string[], topic: string): boolean =>
  new FilterList(filters.map((filter) => ({ filter }))).first(topic) !== undefined

test('a selection matches as the list of its filters does, and its cover stays small and misses nothing', () => {
  for (const roots of [3, 2_000]) {
    const random = new SimRandom(roots)
    const topic = (): string => `r${random.range(0, roots)}/${random.range(0, 200)}`
    const selection = new TopicSelection()
    const filters: string[] = []
    const check = (): void => {
      assert.ok(selection.cover.length <= COVER_MAX)
      for (const probe of [
        topic(),
        random
          .pick([...filters, 'a'])
          .replace('+', 'x')
          .replace('/#', ''),
      ]) {
        assert.equal(selection.matches(probe), matches(filters, probe), probe)
        if (selection.matches(probe)) assert.ok(matches(selection.cover, probe), probe)
      }
    }
    while (filters.length < 2 * COVER_MAX) {
      const filter = topic() + random.pick(['', '/#', '/+'])
      assert.equal(selection.add(filter), !filters.includes(filter))
      filters.push(filter)
      check()
    }
    for (let filter = filters.pop(); filter !== undefined; filter = filters.pop()) {
      assert.equal(selection.delete(filter), !filters.includes(filter))
      check()
    }
    assert.deepEqual([selection.size, selection.cover], [0, []])
  }
})
