// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { Ring } from '#base/collection/ring'

/** Long enough to grow the array beyond its retained capacity, and shrink it again. */
const step = fc.tuple(fc.constantFrom('push', 'push', 'shift', 'pop', 'clear'), fc.oneof(fc.nat(9), fc.nat(3000)))

it('a ring behaves like an array', () => {
  const behavesAsArray = fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
    const ring = new Ring<number>()
    const model: number[] = []
    let next = 0
    for (const [what, times] of steps) {
      if (what === 'clear') {
        ring.clear()
        model.length = 0
      } else
        for (let done = 0; done < times; done++) {
          if (what === 'push') ring.push(model[model.push(next++) - 1] as number)
          else assert.equal(ring[what](), model[what]())
        }
      assert.equal(ring.size, model.length)
      assert.deepEqual(ring.slice(0, ring.size), model)
      assert.deepEqual(ring.slice(model.length >> 1, model.length), model.slice(model.length >> 1))
      for (const index of [-1, 0, model.length - 1, model.length]) assert.equal(ring.at(index), model[index])
    }
  })
  fc.assert(behavesAsArray, { seed: 1 })
})
