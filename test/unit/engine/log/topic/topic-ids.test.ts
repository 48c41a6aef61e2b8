// SPDX-License-Identifier: Apache-2.0
// Topic ids that pass 2^31 and 2^32, as they do after months of a new topic for each message.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeState, encodeState, LogKeys } from '../../../../../src/engine/log/store/key-layout.ts'
import type { StripeMachine, StripeStore } from '../../../../../src/engine/log/stripe-machine.ts'
import { TopicIds } from '../../../../../src/engine/log/topic/topic-ids.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { EngineNode, STORED_LOGS, settled } from '../../engine-node.ts'

test('ids wrap around, and none that is in use is assigned', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new SimRandom(seed)
    const used = new Set(Array.from({ length: 1500 }, () => (random.range(-100, 3000) + 2 ** 32) % 2 ** 32))
    const fromId = async (from: number, limit: number) =>
      [...used]
        .filter((id) => id >= from)
        .sort((a, b) => a - b)
        .slice(0, limit)
        .map((id) => ({ id, name: '' }))
    const ids = new TopicIds({ fromId })
    ids.restore(2 ** 32 - 120, used.size)
    for (let write = 0; write < 30; write++) {
      const count = random.range(1, 150)
      await ids.reserve(count)
      for (let taken = 0; taken < count; taken++) {
        const id = ids.take()
        assert.ok(id >= 0 && id < 2 ** 32 && !used.has(id), `seed ${seed}, id ${id}`)
        used.add(id)
      }
      if (random.chance(0.3)) ids.restore(ids.next, used.size)
    }
  }
})

for (const { storage, log } of STORED_LOGS)
  for (const bits of [31, 32])
    for (const topicCacheBytes of [500, 1 << 20])
      test(`a ${storage} log with a cache of ${topicCacheBytes} bytes serves and lists old and new topics across id 2^${bits}`, async () => {
        let node = await EngineNode.start({ tailBytes: 0, topicCacheBytes })
        const topics = Array.from({ length: 14 }, (_, at) => `t/${at}`)
        const write = async (from: number, to: number): Promise<void> => {
          await node.write(
            log,
            topics.slice(from, to).map((topic) => ({ topic, payload: topic })),
          )
          await node.flush()
        }
        await write(0, 4)
        const kv = node.kv.fork()
        const key = new LogKeys(log).state
        const state = decodeState((await kv.get(key)) as Buffer)
        await kv.write([{ key, value: encodeState({ ...state, nextTopicId: 2 ** bits - 3 }) }], { sync: true })
        node = await node.restart(kv)
        await write(4, 6)
        await write(6, 10)
        node = await node.restart()
        await write(10, 14)

        for (const topic of topics)
          assert.deepEqual(
            (await node.readAll(log, [topic])).map(({ payload }) => payload),
            [topic],
          )
        assert.deepEqual(
          (await node.readAll(log, ['#'])).map(({ payload }) => payload),
          topics,
        )
        const first = await node.engine.defaultTenant.topics.topicPage(undefined, 9, '#')
        const second = await node.engine.defaultTenant.topics.topicPage(first.next, 9, '#')
        assert.deepEqual([...first.topics, ...second.topics].map(({ topic }) => topic).sort(), topics.toSorted())
        assert.deepEqual([second.next, node.crashes], [undefined, []])
      })

test('a topic that is removed and published again in the first write after a restart gets an id', async () => {
  const first = await EngineNode.start({ tailBytes: 0, topicCacheBytes: 1 << 20 })
  await first.write(0, [{ topic: 'a', payload: 'old' }])
  await first.flush()
  const node = await first.restart()
  const { writer } = (node.group(0).machine as StripeMachine).stored as StripeStore
  node.kv.hold()
  const blocked = writer.persist()
  await settled()
  const removed = writer.removeTopics(['a'], 1)
  await node.write(0, [{ topic: 'a', payload: 'new' }])
  node.kv.release()
  await Promise.race([Promise.all([blocked, removed]), settled()])
  await node.flush()
  assert.deepEqual(node.crashes, [])
  assert.deepEqual(
    (await node.readAll(0, ['a'], 1)).map(({ payload }) => payload),
    ['new'],
  )
})
