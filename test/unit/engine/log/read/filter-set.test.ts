// SPDX-License-Identifier: Apache-2.0
// Whether any of a reader's filters matches a topic, for short lists and for long ones.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { isValidFilter, matches } from '#base/topic-filter'
import { FilterSet, FilterSetCache } from '../../../../../src/engine/log/read/filter-set.ts'

const OTHERS = Array.from({ length: 100 }, (_, at) => `other/${at}/+`)
const namesOf = (...levels: readonly string[]) =>
  fc.array(fc.constantFrom(...levels), { minLength: 1, maxLength: 4 }).map((name) => name.join('/'))

it('a topic matches a list when it matches one of its filters, however long the list is', () => {
  const lists = fc.array(namesOf('a', '$a', '', '+', '#').filter(isValidFilter), { maxLength: 4 })
  fc.assert(
    fc.property(lists, namesOf('a', '$a', 'b', ''), (filters, topic) => {
      const expected = filters.some((filter) => matches(filter, topic))
      for (const list of [filters, [...OTHERS, ...filters]]) assert.equal(new FilterSet(list).matches(topic), expected)
    }),
    { seed: 1, numRuns: 1000 },
  )
})

it('a long filter list is compiled once for all reads that use it', () => {
  const sets = new FilterSetCache()
  assert.equal(sets.of(OTHERS), sets.of(OTHERS))
  assert.deepEqual([sets.of(OTHERS).matches('new'), sets.of([...OTHERS, 'new']).matches('new')], [false, true])
})
