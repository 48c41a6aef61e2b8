// SPDX-License-Identifier: Apache-2.0
// The syntax and the limits of subscription patterns.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PatternMatcher } from '../../../../../src/protocol/kafka/group/service/subscription-pattern.ts'
import { HandClock } from '../../../hand-clock.ts'

const NAMES = ['orders', 'Orders.eu', 'orders-2', 'ordersXeu', 'old']

/** Resolves with the matching names, or the refusal. Every reading of the clock takes `msPerReading`. */
async function match(pattern: string, names = NAMES, msPerReading = 0): Promise<string> {
  const clock = new HandClock(0)
  let nowMs = 0
  clock.monotonic = () => (nowMs += msPerReading)
  clock.endOfTurn = (work) => void setImmediate(work)
  const matcher = new PatternMatcher(clock)
  const regex = await matcher.compile(pattern)
  if (typeof regex === 'string') return regex
  const topics = names.map((name) => ({ name }))
  const matching = await matcher.filter(regex, topics, () => true)
  return typeof matching === 'string' ? matching : matching.map(({ name }) => name).join(' ')
}

describe('a subscription pattern', () => {
  it('takes the syntax of RE2, and matches whole names', async () => {
    const cases = {
      'ord|old': 'old',
      '(^orders$)|(^ol.*)': 'orders old',
      '(?i)orders.eu': 'Orders.eu ordersXeu',
      '(?i:o)rders\\Q.eu\\E': 'Orders.eu',
      '\\QOrders.eu': 'Orders.eu',
      '\\p{Lu}\\pL+\\PL.*': 'Orders.eu',
      '[[:lower:]]+-[[:digit:]]': 'orders-2',
      '\\A(?P<kind>orders)\\b(?<rest>.*)\\z': 'orders orders-2',
      '(?sU)\\x{6f}\\154[]d]': 'old',
      'old|x{,2}|{': 'old',
      '[a-z]{1,249}': 'orders old',
      [Array.from({ length: 400 }, (_, at) => `orders-${at}`)
        .join('|')
        .slice(0, 4096)]: 'orders-2',
    }
    for (const [pattern, expected] of Object.entries(cases)) assert.equal(await match(pattern), expected, pattern)
  })

  it('is refused with the cause if RE2 refuses it', async () => {
    assert.match(await match('*.eu'), /not valid RE2: missing argument to repetition/)
    for (const pattern of ['a)(b', '(a', '(?!old).*', '(?<=a)b', '(a)\\1', 'a{1001}', '[z-a]', 'a\\'])
      assert.match(await match(pattern), /not valid RE2/, pattern)
  })

  it('is refused if it would be expensive to compile, however that is written', async () => {
    assert.match(await match('a'.repeat(4097)), /more than 4096 characters/)
    const expensive = [
      '.{1000}'.repeat(5),
      '(abcdefgh){0,1000}',
      '(abcdefgh)(?i)\\Q\\E{1000}',
      '(abcdefgh[)]\\)\\Q)\\E[]:)][[:alpha:])]){999,}',
      '\\pL'.repeat(100),
      '(?i)[B-\\x{00001e942}][B-\u{1e942}][B-\\x{1e942}]',
    ]
    for (const pattern of expensive) assert.match(await match(pattern), /too complex/, pattern)
  })

  it('is stopped if it is both large and slow, but not for either alone', async () => {
    const names = Array.from({ length: 100 }, (_, at) => String(at).padEnd(249, 'x'))
    const large = 'a{1000}b{1000}c{1000}'
    assert.match(await match(large, names, 1000), /too slow: matching it against 100 names/)
    assert.deepEqual([await match(large, names), await match('a.*', names, 1000)], ['', ''])
  })
})
