// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Slots } from '#raft'

test('no more work runs at a time than there are slots, the rest in its order, also after failures', async () => {
  const slots = new Slots(3)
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
