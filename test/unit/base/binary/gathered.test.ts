// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { asOneBuffer, byteCountOf, isOnePiece, withHeaderSpace } from '#base/binary/gathered'

const pieces = fc
  .array(fc.constantFrom(0, 1, 100, 4_000, 4_001, 70_000), { maxLength: 6 })
  .map((sizes) => sizes.map((size, ordinal) => Buffer.alloc(size, ordinal + 1)))

test('headers of several layers keep the bytes in order, and large pieces are not copied', () => {
  fc.assert(
    fc.property(pieces, (given) => {
      const inner = withHeaderSpace(2, given)
      inner.small.write('in')
      const outer = withHeaderSpace(3, inner.finish())
      outer.small.write('out')
      const gathered = outer.finish()
      const expected = Buffer.concat([Buffer.from('outin'), ...given])
      assert.ok(asOneBuffer(gathered).equals(expected))
      assert.equal(byteCountOf(gathered), expected.length)
      const large = given.filter(({ length }) => length > 4_000)
      assert.ok(isOnePiece(gathered) ? large.length === 0 : large.every((piece) => gathered.includes(piece)))
    }),
  )
})
