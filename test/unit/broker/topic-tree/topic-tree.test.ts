// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { LiveTopics } from '../../../../src/broker/topic-tree/live-topics.ts'
import { TopicTree } from '../../../../src/broker/topic-tree/topic-tree.ts'
import { TopicTraffic } from '../../../../src/messaging/producer/topic-traffic.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { batchOf } from '../../engine/engine-node.ts'
import { HandClock } from '../../hand-clock.ts'

const ROOT = { parent: '', from: '', count: 10 }
const batchTo = (...topics: readonly string[]) => batchOf(topics.map((topic, at) => ({ topic, payload: String(at) })))

test('a topic has its last message and its rate, which falls to zero when it is silent', () => {
  const clock = new HandClock()
  const live = new LiveTopics(clock, new SimRandom(1))
  for (let second = 0; second < 25; second++) {
    live.add(batchTo('a', 'a/b/c', 'a', '$robustmq-internal/x'))
    clock.pass(1000)
  }
  const shown = () =>
    live.read(ROOT).children.map(({ name, last, rate, subtreeRate }) => [name, last?.preview, last?.timeMs, rate, subtreeRate])
  assert.deepEqual(shown(), [['a', '2', 24_000, 2, 3]])
  clock.pass(20_000)
  assert.deepEqual(shown(), [['a', '2', 24_000, 0, 0]])
})

test('a full table counts all messages, and evicts entries for the page that is being read', () => {
  const live = new LiveTopics(new HandClock(), new SimRandom(1), 20)
  const batch = batchTo(...Array.from({ length: 900 }, (_, at) => `many/${100 + at}`), 'other/deep/topic')
  const namesOf = (parent: string, from: string) => live.read({ parent, from, count: 3 }).children.map(({ name }) => name)
  live.add(batch)
  assert.equal(live.size, 20)
  assert.deepEqual([namesOf('many/', '700'), namesOf('other/deep/', '')], [[], []])
  live.add(batch)
  assert.deepEqual([namesOf('many/', '700'), namesOf('other/deep/', '')], [['700', '701', '702'], ['topic']])
  assert.equal(live.size, 20)
  const { children, isFull } = live.read(ROOT)
  assert.deepEqual([children[0]?.subtreeRate, isFull], [1800, true])
})

test('heavy traffic is sampled, and its rates stay close', () => {
  const clock = new HandClock()
  const live = new LiveTopics(clock, new SimRandom(1))
  const [large, small] = [batchTo(...Array<string>(1000).fill('large')), batchTo('small')]
  for (let ms = 0; ms < 9000; ms++) {
    live.add(large)
    live.add(small)
    clock.pass(1)
  }
  const { children, isSampled } = live.read(ROOT)
  assert.equal(isSampled, true)
  for (const [at, rate] of [1_000_000, 1000].entries()) assert.ok(Math.abs((children[at]?.rate ?? 0) / rate - 1) < 0.05)
  clock.pass(20_000)
  assert.equal(live.read(ROOT).isSampled, false)
})

test('reads renew the watch and share cached pages, but not failures; the watch ends a minute after the last one', async () => {
  const clock = new HandClock()
  const traffic = new TopicTraffic(clock)
  const share = (_name: string, { read }: { read(range: unknown): Promise<unknown> }) => ({
    all: async (_method: string, [range]: unknown[]) => ({ answers: [{ node: 1, value: await read(range) }], missing: [] }),
  })
  let storeReads = 0
  const tree = new TopicTree({
    clock,
    traffic,
    random: new SimRandom(1),
    nodes: { share } as unknown as ClusterQueries,
    topics: { topicLevel: async () => (++storeReads === 1 ? assert.fail('unavailable') : []) },
    meta: { retained: async () => [], retainedReader: async () => async () => ({ values: [], isLast: true }) },
  })
  const names = async () => (await tree.read(ROOT)).children.map(({ name }) => name)
  traffic.note(batchTo('before'))
  await assert.rejects(names, /unavailable/)
  traffic.note(batchTo('during'))
  for (const expectedReads of [2, 3]) {
    assert.deepEqual([await names(), await names(), storeReads], [['during'], ['during'], expectedReads])
    clock.pass(59_000)
  }
  clock.pass(1000)
  traffic.note(new Proxy(batchTo('after'), { get: () => assert.fail('a batch was inspected after the watch') }))
  assert.deepEqual(await names(), [])
})
