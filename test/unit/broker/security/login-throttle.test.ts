// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LoginThrottle } from '../../../../src/broker/security/login-throttle.ts'

function newThrottle(attemptsMax = 3, waitingMax = 100) {
  let nowMs = 1000
  const clock = {
    monotonic: () => nowMs,
    realtime: () => nowMs,
    after: () => ({ cancel: () => undefined }),
    endOfTurn: () => undefined,
    endOfJob: () => undefined,
  }
  const pass = (ms: number): void => {
    nowMs += ms
  }
  const throttle = new LoginThrottle(clock, { attemptsMax, backoffMaxMs: 10_000, waitingMax })
  /** An attempt with a wrong password; returns the wait that follows. */
  const fail = async (address: string, userName: string): Promise<number> => {
    assert.equal(await throttle.begin(address, userName), 'go')
    return throttle.end(address, userName, 'wrong')
  }
  return { throttle, pass, fail }
}

test('the first failed logins have no delay, and later ones back off exponentially up to a maximum', async () => {
  const { throttle, pass, fail } = newThrottle()
  const waits: number[] = []
  for (let attempt = 0; attempt < 8; attempt++) {
    const waitMs = await fail('192.0.2.1', 'ann')
    waits.push(waitMs)
    assert.equal(throttle.isBlocked('192.0.2.1', 'ann'), waitMs > 0)
    pass(waitMs)
    assert.equal(throttle.isBlocked('192.0.2.1', 'ann'), false)
  }
  assert.deepEqual(waits, [0, 0, 1000, 2000, 4000, 8000, 10_000, 10_000])
})

test('the backoff applies per user name and address', async () => {
  const { throttle, fail } = newThrottle(1)
  await fail('192.0.2.1', 'ann')
  assert.equal(throttle.isBlocked('192.0.2.1', 'ann'), true)
  assert.equal(throttle.isBlocked('192.0.2.1', 'bob'), false)
  assert.equal(throttle.isBlocked('192.0.2.2', 'ann'), false)
})

test('a successful login or a long quiet period resets the failure count', async () => {
  const { throttle, pass, fail } = newThrottle()
  await fail('192.0.2.1', 'ann')
  await fail('192.0.2.1', 'ann')
  assert.equal(await throttle.begin('192.0.2.1', 'ann'), 'go')
  throttle.end('192.0.2.1', 'ann', 'right')
  assert.equal(throttle.size, 0)
  assert.equal(await fail('192.0.2.1', 'ann'), 0)
  await fail('192.0.2.1', 'ann')
  pass(60_000)
  assert.equal(await fail('192.0.2.1', 'ann'), 0)
})

test('the failure table is bounded, and evicts the oldest failure', async () => {
  const { throttle, fail } = newThrottle(1)
  for (let at = 0; at < 12_000; at++) await fail('192.0.2.1', `user ${at}`)
  assert.equal(throttle.size, 10_000)
  assert.equal(throttle.isBlocked('192.0.2.1', 'user 0'), false)
  assert.equal(throttle.isBlocked('192.0.2.1', 'user 11999'), true)
})

test('a limit of 0 attempts disables throttling', async () => {
  const { throttle, fail } = newThrottle(0)
  for (let at = 0; at < 100; at++) assert.equal(await fail('192.0.2.1', 'ann'), 0)
  assert.equal(throttle.size, 0)
})

test('concurrent logins are verified only up to the failure limit, and the rest are refused if those fail', async () => {
  const { throttle } = newThrottle(3)
  const attempts = Array.from({ length: 40 }, () => throttle.begin('192.0.2.1', 'ann'))
  assert.deepEqual(await Promise.all(attempts.slice(0, 3)), ['go', 'go', 'go'])
  for (let at = 0; at < 3; at++) throttle.end('192.0.2.1', 'ann', 'wrong')
  assert.ok((await Promise.all(attempts.slice(3))).every((turn) => turn === 'blocked'))
})

test('concurrent logins are all verified when their passwords are correct', async () => {
  const { throttle } = newThrottle(3)
  let count = 0
  const attempts = Array.from({ length: 40 }, async () => {
    assert.equal(await throttle.begin('192.0.2.1', 'ann'), 'go')
    throttle.end('192.0.2.1', 'ann', 'right')
    count++
  })
  await Promise.all(attempts)
  assert.equal(count, 40)
})

test('queued logins do not hang when the verifications ahead of them get no answer', async () => {
  const { throttle } = newThrottle(2)
  const attempts = Array.from({ length: 40 }, () => throttle.begin('192.0.2.1', 'ann', 'web'))
  assert.deepEqual(await Promise.all(attempts.slice(0, 2)), ['go', 'go'])
  throttle.end('192.0.2.1', 'ann', 'unanswered', 'web')
  assert.ok((await Promise.all(attempts.slice(2))).every((turn) => turn === 'busy'))
  assert.equal(await throttle.begin('192.0.2.1', 'ann', 'web'), 'go')
})

test('the queue of waiting logins is bounded', async () => {
  const { throttle } = newThrottle(1, 2)
  assert.equal(await throttle.begin('192.0.2.1', 'ann'), 'go')
  const waiting = [throttle.begin('192.0.2.1', 'ann'), throttle.begin('192.0.2.1', 'ann')]
  assert.equal(await throttle.begin('192.0.2.1', 'ann'), 'busy')
  assert.equal(await throttle.begin('192.0.2.1', 'bob'), 'go')
  throttle.end('192.0.2.1', 'ann', 'wrong')
  assert.deepEqual(await Promise.all(waiting), ['blocked', 'blocked'])
})
