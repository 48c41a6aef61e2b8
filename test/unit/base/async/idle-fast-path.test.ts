// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { IdleFastPath } from '#base/async/idle-fast-path'
import { NodeClock } from '#runtime'

/** Whether a chunk of the given size would take the idle fast path now. */
function takesFastPath(lone: IdleFastPath, bytes = 100): boolean {
  const isBegun = lone.begin(bytes)
  if (isBegun) lone.end()
  return isBegun
}

test('deferred steps, including those they add, run once and in order at the end of a fast-path chunk', () => {
  let sleptMs = 0
  const lone = new IdleFastPath(() => ++sleptMs)
  const ran: string[] = []
  assert.ok(lone.begin(100))
  assert.ok(lone.tryDefer(() => lone.tryDefer(() => ran.push('added'))))
  lone.tryDefer(() => ran.push('second'))
  assert.equal(ran.length, 0)
  lone.end()
  assert.ok(takesFastPath(lone))
  assert.deepEqual(ran, ['second', 'added'])
})

test('a small chunk takes the fast path if the event loop was idle before it and its predecessor, and steps are accepted only then', () => {
  let sleptMs = 0
  const lone = new IdleFastPath(() => sleptMs)
  const afterSleep = (bytes?: number): boolean => {
    sleptMs++
    return takesFastPath(lone, bytes)
  }
  assert.deepEqual([afterSleep(), afterSleep(), takesFastPath(lone), afterSleep(), afterSleep()], [true, true, false, false, true])
  assert.deepEqual([afterSleep(64 * 1024), lone.tryDefer(assert.fail), afterSleep(), afterSleep()], [false, false, false, true])
})

test('a nested chunk does not end the current fast-path chunk', () => {
  let sleptMs = 0
  const lone = new IdleFastPath(() => ++sleptMs)
  lone.begin(100)
  assert.deepEqual([takesFastPath(lone), lone.tryDefer(() => {})], [false, true])
})

test('the Node.js clock detects that the event loop was idle', async () => {
  const { fastPath } = new NodeClock()
  assert.deepEqual([takesFastPath(fastPath), takesFastPath(fastPath)], [true, false])
  // On a busy machine a timer may be due before the loop has gone to sleep.
  let tries = 0
  do await sleep(20)
  while (!takesFastPath(fastPath) && ++tries < 100)
  assert.ok(tries < 100)
})
