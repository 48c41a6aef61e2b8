// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ViewGrowthNotifier } from '../../../../../src/protocol/kafka/topic/view/view-growth-notifier.ts'

/** Two connections fetch once a second for two minutes. Returns the seconds in which each is notified. */
function notices(partitionsAt: (second: number) => number, topic: { filter: string | undefined } = { filter: 'plant/#' }): number[][] {
  let second = 0
  const notifier = new ViewGrowthNotifier({ monotonic: () => second * 1000 })
  const connections = [1, 2].map(() => ({ caller: {}, seconds: [] as number[] }))
  for (; second < 120; second++)
    for (const { caller, seconds } of connections)
      if (notifier.shouldNotify(caller, { id: 'plant', partitionCount: partitionsAt(second), ...topic })) seconds.push(second)
  return connections.map(({ seconds }) => seconds)
}

const growsOnce = (second: number): number => (second < 10 ? 1 : 2)

test('each connection is notified once, shortly after a view has grown', () => {
  assert.deepEqual(notices(growsOnce), [[12], [12]])
})

test('a view that keeps growing causes a notice every 30 seconds, and one after its last partition', () => {
  assert.deepEqual(notices((second) => Math.min(second + 1, 40))[0], [3, 33, 63, 93])
})

test('an ordinary topic causes no notice, as in Kafka', () => {
  assert.deepEqual(notices(growsOnce, { filter: undefined }), [[], []])
})
