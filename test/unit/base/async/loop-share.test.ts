// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { LoopShare } from '#base/async/loop-share'
import { HandClock } from '../../hand-clock.ts'

function setUp(workMs: number) {
  const clock = new HandClock()
  const share = new LoopShare(clock)
  const done: number[] = []
  const ask = (name: number): void =>
    share.run(() => {
      clock.nowMs += workMs
      done.push(name)
    })
  const endTurn = async (): Promise<boolean> => {
    const anybody = clock.endTurn()
    await settled()
    return anybody
  }
  return { clock, share, done, ask, endTurn }
}

test('thousands of concurrent callers are served in FIFO order, some in each event-loop turn', async () => {
  const { done, ask, endTurn } = setUp(1)
  const names = Array.from({ length: 3000 }, (_, at) => at)
  for (const name of names) ask(name)
  let turns = 0
  for (let before = 0; await endTurn(); before = done.length) {
    turns++
    assert.ok(done.length - before <= 12, 'one turn serves for its share only')
  }
  assert.deepEqual(done, names)
  assert.ok(turns > 250)
})

test('a single caller is served immediately, and nothing stays scheduled', async () => {
  const { clock, done, ask, endTurn } = setUp(100)
  ask(1)
  assert.deepEqual(done, [1])
  await endTurn()
  assert.equal(clock.endTurn(), false)
  ask(2)
  assert.deepEqual(done, [1, 2])
})

test('a new caller queues behind existing waiters', async () => {
  const { share, done, ask, endTurn } = setUp(6)
  for (const name of [1, 2, 3]) ask(name)
  assert.deepEqual([done, share.size], [[1], 2])
  await endTurn()
  ask(4)
  while (await endTurn()) {
    // Drain the queue.
  }
  assert.deepEqual(done, [1, 2, 3, 4])
})

test('a turn keeps to its time budget even if many waiters on one promise start work a few microtasks later', async () => {
  const { clock, share, endTurn } = setUp(0)
  let done = 0
  const { promise, resolve } = deferred()
  const proceed = async (): Promise<void> => {
    await promise
    const turn = share.enter()
    if (turn !== undefined) await turn
    await undefined
    clock.nowMs++
    done++
  }
  const all = Promise.all(Array.from({ length: 200 }, proceed))
  resolve()
  await settled()
  let before = 0
  do {
    assert.ok(done - before <= 16, `${done - before} in one turn`)
    before = done
  } while (await endTurn())
  assert.equal(done, 200)
  await all
})

function deferred(): { readonly promise: Promise<void>; readonly resolve: () => void } {
  let resolve = (): void => undefined
  const promise = new Promise<void>((done) => {
    resolve = done
  })
  return { promise, resolve }
}

test('a zero time budget admits one caller per turn, even as the clock advances', async () => {
  class AdvancingClock extends HandClock {
    override monotonic(): number {
      this.nowMs += 0.001
      return this.nowMs
    }
  }
  const clock = new AdvancingClock()
  const share = new LoopShare(clock, 0)
  const done: number[] = []
  for (const name of [1, 2, 3]) share.run(() => done.push(name))
  for (const expected of [[1], [1, 2], [1, 2, 3]]) {
    clock.endTurn()
    await settled()
    assert.deepEqual(done, expected)
  }
})

test('a long list is processed over many turns, without blocking other callers until its end', async () => {
  const { clock, share, done, ask, endTurn } = setUp(0)
  const items = Array.from({ length: 10_000 }, (_, at) => at)
  const all = share.each(items, (item) => {
    clock.nowMs += 0.01
    done.push(item)
  })
  await settled()
  ask(-1)
  for (let before = done.length; await endTurn(); before = done.length) assert.ok(done.length - before < 1000)
  await all
  assert.ok(done.indexOf(-1) < 2000)
  assert.deepEqual(
    done.filter((item) => item >= 0),
    items,
  )
})

test('a short list is processed immediately, however little time is left', () => {
  const { share, done, ask } = setUp(100)
  ask(0)
  void share.each([1, 2, 3], (item) => done.push(item))
  assert.deepEqual(done, [0, 1, 2, 3])
})
