// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TopicTraffic } from '../../../../src/messaging/producer/topic-traffic.ts'
import { batchOf } from '../../engine/engine-node.ts'
import { HandClock } from '../../hand-clock.ts'

test('only messages of the requested topics are counted, and only during the measurement', async () => {
  const clock = new HandClock()
  const traffic = new TopicTraffic(clock)
  const batch = batchOf(['a/b', 'c', 'a/b', '$sys'].map((topic) => ({ topic, payload: 'four' })))
  traffic.note(batch)
  const some = traffic.measure('a/#', 2000)
  const all = traffic.measure('#', 5000)
  traffic.note(batch)
  traffic.note(batch)
  clock.pass(2000)
  assert.deepEqual(await some, { topics: [{ topic: 'a/b', messages: 4, bytes: 16 }], seconds: 2, isMore: false })
  assert.equal(traffic.size, 1)
  traffic.note(batch)
  clock.pass(3000)
  const { topics, seconds } = await all
  assert.deepEqual(
    topics.map(({ topic, messages }) => [topic, messages]),
    [
      ['a/b', 6],
      ['c', 3],
    ],
  )
  assert.equal(seconds, 5)
  assert.equal(traffic.size, 0)
})
