// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { lowest } from '#base/collection/lowest'

it('returns the same entries as a full sort', () => {
  fc.assert(
    fc.property(fc.uniqueArray(fc.string({ maxLength: 3 }), { maxLength: 60 }), fc.integer({ min: 0, max: 12 }), (keys, count) => {
      assert.deepEqual(
        lowest(
          keys.map((key) => ({ key })),
          count,
          ({ key }) => key,
        ).map(({ key }) => key),
        [...keys].sort().slice(0, count),
      )
    }),
  )
})
