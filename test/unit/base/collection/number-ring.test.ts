// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { NumberRing } from '#base/collection/number-ring'

it('a ring of numbers keeps its rows while it grows, wraps and shrinks', () => {
  const step = fc.tuple(fc.constantFrom('push', 'push', 'shift', 'shift', 'clear'), fc.oneof(fc.nat(9), fc.nat(900)))
  const keepsRows = fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
    const ring = new NumberRing(2)
    const model: number[] = []
    let next = 2 ** 40
    for (const [what, times] of steps) {
      if (what === 'clear') {
        ring.clear()
        model.length = 0
      } else if (what === 'shift') for (const _ of model.splice(0, times)) ring.shift()
      else
        for (let done = 0; done < times; done++) {
          const row = ring.push()
          ring.set(row, 0, next)
          ring.set(row, 1, -next)
          model.push(next++)
        }
      assert.ok(model.every((value, row) => ring.get(row, 0) === value && ring.get(row, 1) === -value))
    }
  })
  fc.assert(keepsRows, { seed: 1 })
})
