// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '#base/async/sleep'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { LogCalls } from '../../../../src/engine/cluster/log-calls.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'

/** A host that takes as many milliseconds as the request says, and starts over with every attempt. */
function setUp() {
  const clock = new ManualClock()
  const deadlines: number[] = []
  const unary = async (_node: number, _call: string, request: Buffer, deadlineMs: number): Promise<Buffer> => {
    deadlines.push(deadlineMs)
    await sleep(clock, Math.min(Number(request), deadlineMs))
    if (Number(request) > deadlineMs) throw new PlatformError(ERROR_CODES.outcomeUnknown, 'timed out')
    return request
  }
  const calls = new LogCalls({ unary }, clock, { node: 1, leaderOf: () => 2, hostsOf: () => [2], isWanted: () => true })
  const read = async (workMs: number): Promise<boolean> => {
    let outcome: boolean | undefined
    const reading = calls.toHost(0, 'Log/readPage', Buffer.from(String(workMs))).catch(ignoreFailure)
    void reading.then((page) => {
      outcome = page !== undefined
    })
    for (; outcome === undefined; clock.advance(100)) await new Promise(setImmediate)
    return outcome
  }
  return { clock, deadlines, read }
}

test('a page that takes longer than the deadline arrives when it is retried, even between quick reads', async () => {
  const { deadlines, read } = setUp()
  assert.deepEqual([await read(17_000), await read(100), await read(17_000), await read(17_000)], [false, true, true, true])
  assert.deepEqual(deadlines, [5_000, 10_000, 20_000, 20_000, 20_000])
})

test('the deadline returns to normal after a minute without slow reads', async () => {
  const { clock, deadlines, read } = setUp()
  assert.equal(await read(7_000), true)
  clock.advance(61_000)
  await read(100)
  assert.deepEqual(deadlines, [5_000, 10_000, 5_000])
})
