// SPDX-License-Identifier: Apache-2.0
// Time limits of queues while expiry is on hold after a jump of the time, and when the hold ends.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QueueCluster, textsBy, textsOf } from './queue-cluster.ts'

const MONTH_MS = 30 * 86_400_000
const HOUR_MS = 3_600_000

/** Sets the wall clock a month ahead. The hold lasts a minute by the clock's account, and until the returned function is called. */
function jump({ clock }: QueueCluster): () => void {
  clock.wallMs += MONTH_MS
  clock.expiry = { expiryTime: () => clock.wallMs - MONTH_MS, hold: () => ({ aheadMs: MONTH_MS, leftMs: 60_000 }) }
  return () => {
    clock.expiry = undefined
  }
}

test('no message expires early, whether it was published before the jump or during the hold', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ messageTtlMs: HOUR_MS })
  await cluster.publish(queue, 'a')
  const endHold = jump(cluster)
  await cluster.wait(2_000)
  await cluster.publish(queue, 'b')
  const worker = await cluster.consume(queue, 1)
  endHold()
  await cluster.wait(2_000)
  worker.consumer.addCredit(1)
  await cluster.wait(100)
  assert.deepEqual(textsBy(worker), ['ab'])
})

test('a short TTL, as delays use it, ends on time during the hold', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ messageTtlMs: 1_000, hasDeadLetters: true })
  jump(cluster)
  await cluster.publish(queue, 'a')
  await cluster.wait(500)
  assert.deepEqual(textsOf(cluster.deadLetters), [])
  await cluster.wait(1_500)
  assert.deepEqual(textsOf(cluster.deadLetters), ['a'])
})

test('a queue that a new leader takes over during the hold is not idle when the hold ends', async () => {
  const cluster = new QueueCluster()
  const queue = await cluster.create({ idleMsMax: HOUR_MS })
  const endHold = jump(cluster)
  cluster.elect(3)
  for (let round = 0; round < 10; round++) await cluster.wait(2_000)
  endHold()
  await cluster.wait(2_000)
  assert.deepEqual(cluster.unused, [])
  cluster.clock.wallMs += HOUR_MS
  await cluster.wait(2_000)
  assert.deepEqual(cluster.unused, [queue.uid])
})

test('a message from before a correction of the clock expires when its own time has passed', async () => {
  const cluster = new QueueCluster()
  const { clock } = cluster
  const queue = await cluster.create({ messageTtlMs: HOUR_MS, idleMsMax: 2 * HOUR_MS, hasDeadLetters: true })
  await cluster.publish(queue, 'a')
  const corrections = [{ fromMs: clock.wallMs, toMs: clock.wallMs + MONTH_MS }]
  clock.expiry = { expiryTime: () => clock.wallMs, hold: () => undefined, corrections }
  clock.wallMs += MONTH_MS
  for (let round = 0; round < 10; round++) await cluster.wait(2_000)
  assert.deepEqual([textsOf(cluster.deadLetters), cluster.unused], [[], []])
  clock.wallMs += HOUR_MS
  await cluster.wait(2_000)
  assert.deepEqual(textsOf(cluster.deadLetters), ['a'])
})
