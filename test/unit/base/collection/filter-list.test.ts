// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FilterList } from '#base/collection/filter-list'
import { isValidFilter, matches } from '#base/topic-filter'

/** Every name of one to `depth` of these levels. */
const namesOf = (levels: readonly string[], depth: number): readonly string[] =>
  depth === 1 ? levels : [...levels, ...namesOf(levels, depth - 1).flatMap((rest) => levels.map((level) => `${level}/${rest}`))]

test('a search agrees with a linear scan, in list order', () => {
  const filters = namesOf(['a', '+', '', '#', '$s'], 4).filter(isValidFilter)
  // Each filter twice, so that the order among equal ones shows.
  const items = [...filters, ...filters.toReversed()].map((filter, place) => ({ filter, place }))
  const list = new FilterList(items)
  for (const name of namesOf(['a', 'b', '', '$s', '+', '#'], 4)) {
    const expected = items.filter(({ filter }) => matches(filter, name))
    assert.deepEqual(list.all(name), expected, name)
    assert.equal(list.first(name), expected[0], name)
  }
})

test('a search does not look at the items that do not match', () => {
  let looks = 0
  const items = Array.from({ length: 1000 }, (_, plant) => ({
    get filter(): string {
      looks++
      return plant % 2 === 0 ? `plant/${plant}/#` : `+/${plant}/temperature`
    },
  }))
  const list = new FilterList(items)
  assert.equal(list.first('plant/998/flow'), items[998])
  looks = 0
  assert.equal(list.first('plant/999/temperature'), items[999])
  assert.equal(list.first('plant/999/flow'), undefined)
  assert.equal(looks, 0)
})
