// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Transfer } from '../../../src/storage/backend.ts'
import { StoreCalls } from '../../../src/storage/store-calls.ts'
import { HandClock } from '../hand-clock.ts'

const MIB = 1024 * 1024

function rig() {
  const clock = new HandClock()
  const calls = new StoreCalls(clock, () => 1_000)
  const start = (bytes: number) => {
    const transfers: Transfer[] = []
    const ended = calls.run({ bytes }, (transfer) => new Promise(() => transfers.push(transfer)))
    return { ended, ...(transfers[0] as Transfer) }
  }
  return { clock, calls, start }
}

test('a call lasts as long as it makes progress, and is reported as slow', async () => {
  const { clock, calls, start } = rig()
  const { ended, signal, progressed } = start(MIB)
  for (let step = 0; step < 100; step++) {
    clock.pass(900)
    progressed()
  }
  assert.deepEqual([signal.aborted, calls.slowness], [false, 'a transfer of 1024 KiB has been running for 90 s'])
  clock.pass(1_000)
  await assert.rejects(ended, /within 1000 ms/)
  assert.deepEqual([signal.aborted, calls.slowness, clock.timerCount], [true, undefined, 0])
})

test('a large call that stalls midway doubles the timeout of large calls, until one is quick', async () => {
  const { clock, calls, start } = rig()
  const stall = (bytes: number, expectedMs: number): Promise<void> => {
    const { ended, progressed } = start(bytes)
    progressed()
    clock.pass(60_000)
    return assert.rejects(ended, new RegExp(`within ${expectedMs} ms`))
  }
  for (const ms of [1_000, 2_000, 4_000, 8_000, 8_000]) await stall(MIB, ms)
  await stall(1, 1_000)
  await calls.run({ bytes: MIB }, async () => {})
  await stall(MIB, 1_000)
})
