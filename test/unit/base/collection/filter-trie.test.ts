// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { FilterTrie } from '#base/collection/filter-trie'
import { matches } from '#base/topic-filter'

const LEVELS = ['a', '', '$s']
const path = (...levels: string[]) => fc.array(fc.constantFrom(...levels), { minLength: 1, maxLength: 3 }).map((all) => all.join('/'))
const filter = path(...LEVELS, '+', '#').map((text) => text.replace(/#.*/, '#'))
const sorted = (values: Iterable<number>): number[] => [...values].sort((a, b) => a - b)

test('after any inserts and deletes, the trie agrees with a linear scan and keeps no empty branch', () => {
  const changes = fc.array(fc.tuple(filter, fc.option(fc.nat(), { nil: undefined, freq: 2 })), { maxLength: 40, size: 'max' })
  const property = fc.property(changes, path(...LEVELS), (steps, topic) => {
    const trie = new FilterTrie<number>()
    const model = new Map<string, number>()
    for (const [key, value] of steps) {
      trie.update(key, (current) => {
        assert.equal(current, model.get(key))
        return value
      })
      if (value === undefined) model.delete(key)
      else model.set(key, value)
    }

    const expected = [...model].filter(([key]) => matches(key, topic)).map(([, value]) => value)
    assert.deepEqual(sorted(trie.matching(topic)), sorted(expected))
    assert.equal(trie.matches(topic), expected.length > 0)
    assert.deepEqual(sorted(trie.values()), sorted(model.values()))
    const firstLevels = new Set([...model.keys()].map((key) => key.split('/')[0]))
    for (const level of LEVELS) assert.equal(trie.hasFirstLevel(level), firstLevels.has(level))
  })
  fc.assert(property, { seed: 1, numRuns: 500 })
})
