// SPDX-License-Identifier: Apache-2.0
// Indexed searches of retained messages find what a scan finds, without reading the rows in between.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { matches } from '#base/topic-filter'
import { GroupKeys, topicOfKey } from '../../../../../src/meta/codec/key.ts'
import { encodeHead } from '../../../../../src/meta/codec/retained-codec.ts'
import { retainedNameOf } from '../../../../../src/meta/codec/tenant-codec.ts'
import { RetainedSearcher } from '../../../../../src/meta/service/retained/retained-searcher.ts'
import { Seeded } from '../../../../fuzz/seeded.ts'
import { MemoryKv } from '../../memory-kv.ts'

const KEYS = new GroupKeys(1)
const NOW_MS = 1000
const HEADS = {
  live: { removed: false, dueMs: 0 },
  expired: { removed: false, dueMs: NOW_MS },
  removed: { removed: true, dueMs: 2 * NOW_MS },
  erased: undefined,
}

function replica(bytesMax?: number) {
  const kv = new MemoryKv()
  const searcher = new RetainedSearcher(KEYS, bytesMax)
  return {
    kv,
    async write(tenant: number, topics: readonly string[], state: keyof typeof HEADS = 'live') {
      const value = HEADS[state] && encodeHead({ log: 1, position: 1, appendTimeMs: 1, sizeBytes: 1, ...HEADS[state] })
      const writes = topics.map((topic) => ({ key: KEYS.retainedHead(retainedNameOf(tenant), topic), value }))
      await kv.write(writes, { sync: false })
      searcher.onWrites(writes)
    },
    async find(tenant: number, filter: string, count = 10) {
      const topics: string[] = []
      for (;;) {
        const { pairs, isLast } = await searcher.search(kv, {
          tenant,
          filter,
          after: topics.at(-1),
          count,
          nowMs: NOW_MS,
          readsBodies: false,
        })
        topics.push(...pairs.map(({ key }) => topicOfKey(key, retainedNameOf(tenant).length)))
        if (isLast) return topics
      }
    },
  }
}

const fleet = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `fleet/${at}/temp`)

for (const [filter, topic, sibling] of [
  ['fleet/+/alarm', 'fleet/7/alarm', 'fleet/+/other'],
  ['+/+/alarm', 'fleet/7/alarm', '+/+/other'],
  ['fleet/+', 'fleet/7', 'fleet/+'],
  ['fleet/+/alarm/#', 'fleet/7/alarm/fire', 'fleet/+/other/#'],
] as const)
  it(`after one search for ${filter}, filters of its shape scan nothing`, async (context) => {
    const { kv, write, find } = replica()
    await write(0, fleet(2000))
    assert.deepEqual(await find(0, filter), [])
    await write(0, [topic])
    const scan = context.mock.method(kv, 'scan')

    assert.deepEqual(await find(0, filter), [topic])
    await find(0, sibling)

    assert.equal(scan.mock.callCount(), 0)
  })

for (const [budget, bytesMax] of [
  ['a large', undefined],
  ['a small', 12_000],
] as const)
  it(`searches agree with a model during writes, with ${budget} budget`, async () => {
    const random = new Seeded(7)
    const { write, find } = replica(bytesMax)
    const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item
    const names = ['', '$', 'a', 'a\u0001', 'é', '😀', '\uffee']
    const newTopic = () => [pick(names), String(random.below(150)), pick(names), pick(names)].slice(0, 2 + random.below(3)).join('/')
    const live = [new Set<string>(), new Set<string>()] as const
    const change = async (count: number, state: keyof typeof HEADS) => {
      const [tenant, topics] = [pick([0, 1] as const), Array.from({ length: count }, newTopic)]
      await write(tenant, topics, state)
      for (const topic of topics) live[tenant][state === 'live' ? 'add' : 'delete'](topic)
    }
    const keyOf = (topic: string) => Buffer.from(topic.replaceAll('/', '\0'))
    for (let round = 0; round < 6; round++) await change(500, 'live')

    for (let round = 0; round < 150; round++) {
      const levels = [pick(['+', 'a', '$']), '+', pick(['+', ...names]), pick(['#', 'é'])]
      const [tenant, filter] = [pick([0, 1] as const), levels.slice(0, 2 + random.below(3)).join('/')]
      await Promise.all([find(tenant, filter, 50), change(20, pick(['live', 'expired', 'removed', 'erased'] as const))])

      const expected = [...live[tenant]].filter((topic) => matches(filter, topic)).sort((a, b) => keyOf(a).compare(keyOf(b)))
      assert.deepEqual(await find(tenant, filter, 1 + random.below(50)), expected, `${filter} in round ${round}`)
    }
  })
