// SPDX-License-Identifier: Apache-2.0
// Who waits for a tenant's rate, in virtual time.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RateAccount } from '../../../../src/broker/quota/rate-account.ts'
import { SharedRate } from '../../../../src/broker/quota/shared-rate.ts'

function rateOf(limit: number) {
  let nowMs = 0
  const rate = new SharedRate({ monotonic: () => nowMs })
  rate.lease(limit, [], true)
  const every10Ms = (seconds: number, step: () => void): void => {
    for (const endMs = nowMs + seconds * 1000; nowMs < endMs; nowMs += 10) step()
  }
  return { rate, every10Ms, open: (owner = 'ann') => new RateAccount(rate, owner) }
}

const assertNear = (actual: number, expected: number): void =>
  assert.ok(Math.abs(actual - expected) <= expected * 0.05, `${actual} instead of ${expected}`)

test('a light client does not wait for the debt of a heavy one', () => {
  const { open, every10Ms } = rateOf(1000)
  const [heavy, light] = [open(), open()]
  heavy.take(100_000)
  every10Ms(10, () => assert.equal(light.take(4), false))
  assertNear(heavy.waitMs(), 93_000)
})

test('greedy clients get equal parts, whatever the size of their requests', () => {
  const { open, every10Ms } = rateOf(3000)
  const clients = [1, 50, 2000].map((size) => ({ size, account: open() }))
  every10Ms(100, () => {
    for (const { size, account } of clients) while (account.waitMs() === 0) account.take(size)
  })
  for (const { account } of clients) assertNear(account.taken, 100_000)
})

for (const users of [1, 10_000])
  test(`short connections of ${users} users keep to the rate`, () => {
    const { rate, open, every10Ms } = rateOf(100)
    let count = 0
    every10Ms(400, () => {
      const account = open(`user${count++ % users}`)
      if (account.waitMs() === 0) account.take(50)
      account.close()
    })
    assertNear(rate.taken, 40_000)
  })

test('only new connections of the same owner inherit a debt, also one that is charged after the close', () => {
  const { open } = rateOf(100)
  const [established, closed] = [open(), open()]
  established.take(1)
  closed.close()
  closed.take(10_000)
  assert.deepEqual([established.waitMs(), open('bob').waitMs()], [0, 0])
  assertNear(open().waitMs(), 99_000)
})
