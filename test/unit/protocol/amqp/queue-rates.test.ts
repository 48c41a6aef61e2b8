// SPDX-License-Identifier: Apache-2.0
// Rates of queues, from the totals that a leader measures in rounds.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AllNodes } from '#server'
import { QueueRates } from '../../../../src/protocol/amqp/admin/queue-rates.ts'
import { HandClock } from '../../hand-clock.ts'

test('a rate covers the last two rounds, and is unknown for a log that was not led in both', async () => {
  const clock = new HandClock()
  const rates = new QueueRates(clock, new AllNodes(1, clock))
  const [old, added, moved] = [
    { log: 7, uid: 1 },
    { log: 7, uid: 2 },
    { log: 8, uid: 3 },
  ]
  const measure = async (...totals: readonly (readonly [typeof old, number, number])[]) => {
    clock.nowMs += 5000
    const round = rates.startRound()
    for (const [queue, enqueued, accepted] of totals) round.add({ ...queue, enqueued, delivered: 2 * accepted, accepted })
    round.end()
    const ratesOf = await rates.openReader()([old, added, moved])
    return [old, added, moved].map((queue) => ratesOf(queue)).map((rate) => rate && [rate.enqueued, rate.delivered, rate.accepted])
  }

  assert.deepEqual(await measure([old, 1000, 0]), [undefined, undefined, undefined])
  assert.deepEqual(await measure([old, 1050, 10], [added, 5, 0], [moved, 9000, 0]), [[10, 4, 2], [1, 0, 0], undefined])
  assert.deepEqual(await measure([old, 1050, 10], [added, 5, 5], [moved, 9010, 0]), [
    [0, 0, 0],
    [0, 2, 1],
    [2, 0, 0],
  ])
  assert.deepEqual(await measure([moved, 9010, 0]), [undefined, undefined, [0, 0, 0]])
})
