// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PAUSED_LOG } from '#contract/client/handover-client'
import { KeyOrder } from '../../../../src/messaging/producer/key-order.ts'
import { LagTracker } from '../../../../src/messaging/producer/lag-tracker.ts'

test("a publisher's message that a handover has held is not overtaken while a client lags in the log that got it", () => {
  const [publisher, other, newLog] = [7, 8, 3]
  const lagTracker = new LagTracker(false)
  const order = new KeyOrder(lagTracker)
  const paused = { log: PAUSED_LOG, batch: 1, settled: 0, reroutedAt: 0 }
  order.noteStored(publisher, paused)
  Object.assign(paused, { batch: 2, settled: 1, reroutedAt: 1 })

  lagTracker.add(newLog)
  assert.deepEqual([order.mayOvertake(publisher), order.mayOvertake(other)], [true, false])
  lagTracker.remove(newLog)
  assert.equal(order.mayOvertake(publisher), false)
})
