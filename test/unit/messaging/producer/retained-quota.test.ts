// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { must } from '#base/assert'
import type { Shard } from '#messaging'
import { RetainedQuota } from '../../../../src/messaging/producer/retained-quota.ts'

/** A limit of two messages. */
function setUp() {
  const stored = { count: 0 }
  const counter = { add: () => {} }
  const quota = new RetainedQuota(
    { retained: async () => [], retainedCount: () => stored.count, retainedBytes: () => 0 },
    () => ({ retainedMaxMessages: 2, retainedMaxBytes: 1_000, retainedMaxPayload: 100 }),
    () => ({ payload: counter, messages: counter, bytes: counter }),
    () => 0,
    undefined,
  )
  const [a, b, c] = ['a', 'b', 'c'].map((topic) => ({ topic }) as Shard) as [Shard, Shard, Shard]
  const publish = (shard: Shard, bytes = 1) => (quota.admits(shard, bytes) ? quota.started(shard, bytes, undefined) : 'refused')
  return { quota, stored, publish, a, b, c }
}

test('replacements in flight leave room for a new topic, and new topics in flight do not', () => {
  const { publish, a, b, c } = setUp()
  assert.deepEqual(
    [a, a, a, b, c].map((shard) => publish(shard) !== 'refused'),
    [true, true, true, true, false],
  )
})

for (const { change, bytes, countBefore } of [
  { change: 'a message that is counted twice until its outcome', bytes: 1, countBefore: 1 },
  { change: 'a deletion', bytes: 0, countBefore: 2 },
])
  test(`a new topic at the limit waits for ${change}`, async () => {
    const { quota, stored, publish, a, b } = setUp()
    const changes = publish(a, bytes)
    assert.ok(typeof changes === 'object')
    stored.count = countBefore
    const admitted = must(quota.lookUp(b, 1), 'the limit seems reached').then(() => quota.admits(b, 1))
    await setImmediate()
    stored.count = 1
    quota.settled(changes)
    assert.equal(await admitted, true)
  })
