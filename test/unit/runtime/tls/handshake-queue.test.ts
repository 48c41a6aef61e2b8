// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { HandshakeQueue } from '../../../../src/runtime/tls/handshake-queue.ts'
import { HandClock } from '../../hand-clock.ts'

const COUNT = 1_000
const HANDSHAKE_MS = 10

/** Ten seconds' worth of handshakes arrive at once. Returns those that were started, once the others are refused. */
async function storm(hasLoginBacklog: boolean): Promise<readonly number[]> {
  const clock = new HandClock()
  const queue = new HandshakeQueue(clock, () => hasLoginBacklog)
  const started: number[] = []
  let refused = 0
  for (let at = 0; at < COUNT; at++) {
    const start = (): void => {
      started.push(at)
      clock.endOfJob(() => clock.pass(HANDSHAKE_MS))
    }
    queue.add({ hasLeft: false, start, refuse: () => void refused++ })
  }
  while (clock.nowMs < 5_200) {
    await setImmediate()
    if (!clock.endTurn()) clock.pass(5)
  }
  assert.equal(started.length + refused, COUNT)
  return started
}

test('handshakes get half of the time, the newest first under overload, and the rest is refused', async () => {
  const started = await storm(false)
  assert.ok(Math.abs(started.length - 250) < 10, `${started.length} were started`)
  assert.deepEqual([started[0], started.includes(COUNT - 1), started.includes(COUNT / 2)], [0, true, false])
})

test('handshakes get a tenth of the time behind a backlog of logins', async () => {
  const { length } = await storm(true)
  assert.ok(Math.abs(length - 50) < 10, `${length} were started`)
})
