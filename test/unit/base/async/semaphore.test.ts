// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AcquireOptions, Semaphore } from '#base/async/semaphore'

test('concurrency is limited to the number of slots, and queued work runs in order, also after failures', async () => {
  const slots = new Semaphore(3)
  const begun: number[] = []
  let running = 0
  let runningMax = 0
  const work = async (number: number): Promise<void> => {
    begun.push(number)
    runningMax = Math.max(runningMax, ++running)
    await new Promise((resolve) => setImmediate(resolve))
    running--
    if (number % 2 === 0) throw new Error('failed')
  }
  const numbers = Array.from({ length: 20 }, (_, at) => at)
  for (let round = 0; round < 2; round++) await Promise.allSettled(numbers.map((number) => slots.run(() => work(number))))
  assert.deepEqual([begun, runningMax], [[...numbers, ...numbers], 3])
})

/** Work that runs until the test ends it, with the names of what has begun. */
function heldWork(slots: Semaphore) {
  const begun: string[] = []
  const ends = new Map<string, () => void>()
  const run = (name: string, claim?: AcquireOptions): Promise<void> =>
    slots.run(() => {
      begun.push(name)
      return new Promise<void>((resolve) => ends.set(name, resolve))
    }, claim)
  const end = async (name: string): Promise<void> => {
    ends.get(name)?.()
    await new Promise((resolve) => setImmediate(resolve))
  }
  return { begun, run, end }
}

test('work that is too large runs alone, and smaller work does not overtake it', async () => {
  const { begun, run, end } = heldWork(new Semaphore(5, { bytesMax: 10 }))
  for (const [name, bytes] of Object.entries({ a: 4, b: 4, large: 20, c: 1, d: 1 })) void run(name, { bytes })
  await end('a')
  assert.deepEqual(begun, ['a', 'b'])
  await end('b')
  assert.deepEqual(begun, ['a', 'b', 'large'])
  await end('large')
  assert.deepEqual(begun, ['a', 'b', 'large', 'c', 'd'])
})

test('cancelled work leaves the queue from any position, and started work keeps its slot', async () => {
  const slots = new Semaphore(1)
  const { begun, run, end } = heldWork(slots)
  const controller = new AbortController()
  const { signal } = controller
  void run('running', { signal })
  const first = run('first', { signal })
  void run('a')
  const middle = run('middle', { signal })
  void run('b')
  const last = run('last', { signal })
  controller.abort(new Error('given up'))
  await Promise.all([first, middle, last, run('late', { signal })].map((work) => assert.rejects(work, /given up/)))
  void run('c')
  assert.deepEqual([begun, slots.waitingCount], [['running'], 3])
  for (const name of ['running', 'a', 'b']) await end(name)
  assert.deepEqual([begun, slots.waitingCount], [['running', 'a', 'b', 'c'], 0])
})

test('all queued work can be rejected at once, and the semaphore stays usable', async () => {
  const slots = new Semaphore(1)
  const { begun, run, end } = heldWork(slots)
  const controller = new AbortController()
  void run('running')
  const waiting = [run('a'), run('b', { signal: controller.signal })]
  slots.refuseWaiting(new Error('away'))
  await Promise.all(waiting.map((work) => assert.rejects(work, /away/)))
  void run('c')
  controller.abort()
  await end('running')
  assert.deepEqual([begun, slots.waitingCount], [['running', 'c'], 0])
})
