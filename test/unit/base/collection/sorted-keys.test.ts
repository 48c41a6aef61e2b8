// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { SortedKeys } from '#base/collection/sorted-keys'

const keysAfter = (keys: SortedKeys, key?: string): readonly string[] => [...keys.after(key)]

test('keys are iterated once each in code-unit order, starting after any key', () => {
  const keys = new SortedKeys()
  for (const key of ['b', 'a', '', 'B', 'b', 'ä', 'aa']) keys.add(key)
  assert.deepEqual(keysAfter(keys), ['', 'B', 'a', 'aa', 'b', 'ä'])
  assert.deepEqual(keysAfter(keys, 'a'), ['aa', 'b', 'ä'])
  assert.deepEqual(keysAfter(keys, 'ab'), ['b', 'ä'])
  keys.delete('no such')
  for (const key of ['', 'B', 'a', 'aa', 'b', 'ä']) keys.delete(key)
  assert.deepEqual(keysAfter(keys), [])
})

test('the keys behave as a sorted set across many chunks, under any inserts and deletes', () => {
  const step = fc.tuple(fc.boolean(), fc.integer({ min: 0, max: 3_000 }))
  fc.assert(
    fc.property(fc.array(step, { minLength: 2_000, maxLength: 5_000 }), fc.integer({ min: 0, max: 3_000 }), (steps, from) => {
      const keys = new SortedKeys()
      const model = new Set<string>()
      for (const [isRemoval, number] of steps) {
        const key = `k${number}`
        if (isRemoval && number % 2 === 0) {
          keys.delete(key)
          model.delete(key)
        } else {
          keys.add(key)
          model.add(key)
        }
      }
      const sorted = [...model].sort()
      assert.deepEqual(keysAfter(keys), sorted)
      assert.deepEqual(
        keysAfter(keys, `k${from}`),
        sorted.filter((key) => key > `k${from}`),
      )
    }),
    { numRuns: 20, seed: 7 },
  )
})
