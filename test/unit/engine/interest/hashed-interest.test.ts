// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { matches } from '#base/topic-filter'
import { HashedInterest } from '../../../../src/engine/interest/hashed-interest.ts'

const CLOCK = { monotonic: () => 1234.5 }
const level = fc.constantFrom('a', 'b', '', '$s', 'é')
const topic = fc.array(level, { minLength: 1, maxLength: 4 }).map((levels) => levels.join('/'))
/** At most 18 shapes. */
const filter = fc
  .tuple(fc.array(fc.oneof(level, fc.constant('+')), { minLength: 1, maxLength: 3 }), fc.boolean())
  .map(([levels, rest]) => (rest ? [...levels.slice(1), '#'] : levels).join('/'))
  .filter((text) => text.length > 0)
const steps = fc.array(fc.tuple(fc.constantFrom('add', 'add', 'remove', 'removeAny'), filter, topic), { maxLength: 60, size: 'max' })

/** Filters of 32 shapes, which match no generated topic. */
const OTHER_SHAPES = Array.from({ length: 32 }, (_, at) => `other/x/x/x${'/+'.repeat(at + 1)}`)

for (const isWidened of [false, true]) {
  test(isWidened ? 'widened filters miss no topic' : 'a topic is wanted exactly while a matching filter is registered', () => {
    const property = fc.property(steps, (script) => {
      const interest = new HashedInterest(CLOCK)
      const registered = isWidened ? [...OTHER_SHAPES] : []
      for (const one of registered) interest.add(one)
      for (const [step, one, asked] of script) {
        const target = step === 'remove' ? (registered.at(-one.length) ?? one) : one
        interest[step === 'add' ? 'add' : 'remove'](target)
        if (step === 'add') registered.push(target)
        else if (registered.includes(target)) registered.splice(registered.indexOf(target), 1)
        const isMatch = registered.some((each) => matches(each, asked))
        if (isMatch || !isWidened) assert.equal(interest.wants(asked), isMatch)
        assert.equal(interest.size, new Set(registered).size)
      }
      interest.add('unrelated')
      for (const one of registered) interest.remove(one)
      assert.equal(interest.wantsAny(script.map(([, , asked]) => asked)), false)
    })
    fc.assert(property, { seed: 1 })
  })
}

test('a filter beyond the limit of 32 shapes matches exactly the topics under its literal prefix', () => {
  const interest = new HashedInterest(CLOCK)
  for (const one of [...OTHER_SHAPES, 'a/b/+/c']) interest.add(one)
  assert.deepEqual(
    ['a/b/1/c', 'a/b/1/d', 'a/c/1/c'].map((one) => interest.wants(one)),
    [true, true, false],
  )
  assert.equal(interest.has('a/b/#'), false)
})

test('filters survive the growth and shrinking of the table', () => {
  const interest = new HashedInterest(CLOCK)
  const devices = Array.from({ length: 20_000 }, (_, at) => at)
  for (const device of devices) interest.add(`fleet/${device}/#`)
  for (const device of devices) if (device % 50 !== 0) interest.remove(`fleet/${device}/#`)
  assert.deepEqual(
    devices.filter((device) => interest.wants(`fleet/${device}/rate`)),
    devices.filter((device) => device % 50 === 0),
  )
})
