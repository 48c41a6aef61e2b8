// SPDX-License-Identifier: Apache-2.0
// A measurement is shared, paced and abandoned, so that polling it has a bounded cost.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Measurement } from '#base/async/measurement'
import { sleep } from '#base/async/sleep'
import { ManualClock } from '../../engine/engine-node.ts'

const STEP_MS = 100

/** Counts to `stepCount`, and works for `STEP_MS` on each step. */
function counting(stepCount: number) {
  const clock = new ManualClock()
  const work = { runs: 0, steps: 0, failure: undefined as Error | undefined }
  const measurement = new Measurement(clock, 0, async function* () {
    work.runs++
    for (let step = 1; step <= stepCount; step++) {
      await sleep(clock, STEP_MS)
      if (work.failure !== undefined) throw work.failure
      work.steps++
      yield step
    }
  })
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += STEP_MS) await clock.pass(STEP_MS)
  }
  const read = async (waitMs: number) => (await Promise.all([measurement.read(waitMs), pass(waitMs)]))[0]
  return { work, measurement, pass, read }
}

it('concurrent callers share a run, and a short one is repeated for the next caller', async () => {
  const { work, read, measurement } = counting(1)
  const [first, second] = await Promise.all([measurement.read(500), read(500)])
  assert.deepEqual([first.value, first.isComplete, second, work.runs], [1, true, first, 1])
  await read(500)
  assert.equal(work.runs, 2)
})

it('a long run gives intermediate results, and constant polling keeps it to about a tenth of the time', async () => {
  const { work, read } = counting(100)
  const early = await read(500)
  assert.ok(!early.isComplete && early.value > 0)
  const results = []
  for (let second = 0; second < 1000; second++) results.push(await read(1000))
  assert.ok(results.slice(40).every(({ value, isComplete }) => isComplete && value === 100))
  assert.ok(work.runs > 1 && work.steps * STEP_MS <= 0.12 * 1_000_000, `${work.steps} steps`)
})

it('a run ends when nobody asks any more', async () => {
  const { work, read, pass, measurement } = counting(10_000)
  await read(500)
  await pass(130_000)
  assert.ok(!measurement.isRunning && work.steps < 500)
})

it('a failure reaches the caller, and the next run starts afresh', async () => {
  const { work, read } = counting(1)
  work.failure = new Error('no leader')
  await assert.rejects(read(500), /no leader/)
  work.failure = undefined
  assert.equal((await read(500)).isComplete, true)
})
