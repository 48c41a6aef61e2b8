// SPDX-License-Identifier: Apache-2.0
// Searches of retained messages find what a scan finds, without reading the rows in between.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { matches } from '#base/topic-filter'
import { NodeClock } from '#runtime'
import { GroupKeys, topicOfKey } from '../../../../../src/meta/codec/key.ts'
import { encodeHead } from '../../../../../src/meta/codec/retained-codec.ts'
import { retainedNameOf } from '../../../../../src/meta/codec/tenant-codec.ts'
import { NameQuery, RetainedNames } from '../../../../../src/meta/service/retained/retained-names.ts'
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

function replica(bytesMax?: number, kv = new MemoryKv()) {
  const searcher = new RetainedSearcher(KEYS, { stableRead: (read) => read(kv) }, { clock: new NodeClock(), crash: assert.fail }, bytesMax)
  return {
    kv,
    searcher,
    async write(tenant: number, topics: readonly string[], state: keyof typeof HEADS = 'live') {
      const value = HEADS[state] && encodeHead({ log: 1, position: 1, appendTimeMs: 1, sizeBytes: 1, ...HEADS[state] })
      const writes = topics.map((topic) => ({ key: KEYS.retainedHead(retainedNameOf(tenant), topic), value }))
      await kv.write(writes, { sync: false })
      searcher.onWrites(writes)
    },
    async find(tenant: number, filter: string, count = 10) {
      const topics: string[] = []
      for (;;) {
        const { pairs, isLast } = await searcher.search({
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

for (const [filter, topic] of [
  ['fleet/+/alarm', 'fleet/7/alarm'],
  ['+/+/alarm', 'fleet/7/alarm'],
  ['+/7/+', 'fleet/7/temp'],
  ['+/alarm/#', 'fleet/alarm'],
  ['fleet/+', 'fleet/7'],
  ['+', 'fleet'],
  ['fleet/+/+/+', 'fleet/7/temp/max'],
  ['fleet/+/alarm/#', 'fleet/7/alarm/fire'],
] as const)
  for (const isRestarted of [false, true])
    it(`the first search for ${filter} reads only its match${isRestarted ? ', after a restart' : ''}`, async (context) => {
      const { kv, write, find: findBefore } = replica()
      await write(0, [...fleet(3000), topic])
      const find = isRestarted ? replica(undefined, kv).find : findBefore
      await nextTurn()
      const scans = [context.mock.method(kv, 'scan'), context.mock.method(kv, 'iterate')]
      const getMany = context.mock.method(kv, 'getMany')

      assert.deepEqual(await find(0, filter), [topic])

      assert.ok(scans.every(({ mock }) => mock.callCount() === 0))
      assert.equal(getMany.mock.calls.flatMap(({ arguments: [keys] }) => keys).length, 1)
    })

it('a search examines the names of one block among 100,000, which take under 25 bytes each', (context) => {
  const names = new RetainedNames(Number.POSITIVE_INFINITY)
  names.extend([])
  for (const topic of [...fleet(100_000), 'fleet/7/alarm']) names.set(`t/${topic}`.replaceAll('/', '\0'), true)
  const query = new NameQuery('t', 'fleet/+/alarm')
  const examine = context.mock.method(query, 'matches')

  assert.deepEqual(names.search(query, 't', 'u', 10), { names: ['t\0fleet\x007\0alarm'], next: 'u' })

  assert.ok(examine.mock.callCount() <= 128)
  assert.ok(names.bytes < 25 * 100_000)
})

it('names stay within their budget, and give it back when they are deleted', () => {
  const names = new RetainedNames(20_000)
  const empty = names.bytes
  names.extend([])
  const all = [...fleet(5000), 'a'.repeat(9000)].map((topic) => `t/${topic}`.replaceAll('/', '\0'))

  for (const name of all) {
    names.set(name, true)
    assert.ok(names.bytes <= 20_000)
  }
  assert.ok(!names.isComplete)
  for (const name of all) names.set(name, false)

  assert.equal(names.bytes, empty)
})

it('a search finds the writes that a page of names missed while it was loaded', async () => {
  const { kv, write } = replica()
  await write(0, ['a/old'])
  const restarted = replica(undefined, kv)

  await Promise.all([restarted.write(0, ['a/new']), restarted.write(0, ['a/old'], 'erased')])
  await nextTurn()

  assert.deepEqual(await restarted.find(0, 'a/+'), ['a/new'])
})

for (const [budget, bytesMax] of [
  ['a large', undefined],
  ['a small', 12_000],
] as const)
  it(`searches agree with a model during writes, with ${budget} budget`, async () => {
    const random = new Seeded(7)
    const { searcher, write, find } = replica(bytesMax)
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
      if (round % 10 === 9) searcher.reload()
      await Promise.all([find(tenant, filter, 50), change(20, pick(['live', 'expired', 'removed', 'erased'] as const))])

      const expected = [...live[tenant]].filter((topic) => matches(filter, topic)).sort((a, b) => keyOf(a).compare(keyOf(b)))
      assert.deepEqual(await find(tenant, filter, 1 + random.below(50)), expected, `${filter} in round ${round}`)
    }
  })
