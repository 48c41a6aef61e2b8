// SPDX-License-Identifier: Apache-2.0
// When overlapping operations start, in virtual time.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { sleep } from '#base/async/sleep'
import { Waves } from '#base/async/waves'
import { ManualClock } from '../../raft/log/manual-clock.ts'

/** The start times of operations that arrive at the given times. */
async function startsOf(arrivalsMs: readonly number[], operationMs: number): Promise<readonly number[]> {
  const clock = new ManualClock()
  const waves = new Waves(clock)
  const startsMs: number[] = []
  for (let nowMs = 0; nowMs < 200; nowMs++) {
    if (arrivalsMs.includes(nowMs)) {
      const zeroMs = clock.monotonic() - nowMs
      void waves.run(() => {
        startsMs.push(clock.monotonic() - zeroMs)
        return sleep(clock, operationMs)
      })
    }
    clock.advance(1)
    await turn()
  }
  return startsMs
}

it('operations that do not overlap start at once', async () => {
  assert.deepEqual(await startsOf([0, 10, 20], 9), [0, 10, 20])
})

it('operations that overlap an earlier one start together when it has finished', async () => {
  assert.deepEqual(await startsOf([0, 1, 4, 7], 10), [0, 11, 11, 11])
})

it('neither a stuck operation nor a steady stream delays a wave beyond the limit', async () => {
  assert.deepEqual(await startsOf([0, 1], 10_000), [0, 51])
  const stream = Array.from({ length: 100 }, (_, at) => at)
  assert.deepEqual(new Set(await startsOf(stream, 5)), new Set([0, 51, 101]))
})
