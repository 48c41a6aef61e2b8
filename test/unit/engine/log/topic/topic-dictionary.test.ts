// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { KvOperation } from '#base/port/kv'
import { matches } from '#base/topic-filter'
import { FilterSet } from '../../../../../src/engine/log/read/filter-set.ts'
import { StoredLog } from '../../../../../src/engine/log/store/stored-log.ts'
import { TopicBudget } from '../../../../../src/engine/log/topic/topic-budget.ts'
import { TopicDictionary } from '../../../../../src/engine/log/topic/topic-dictionary.ts'
import { TopicTrie } from '../../../../../src/engine/log/topic/topic-trie.ts'
import { ModelKv } from '../../model-kv.ts'

const level = fc.constantFrom('a', 'b', '', '$s', 'a-', 'a0', '\uffee', '😀')
const topic = fc.array(level, { minLength: 1, maxLength: 4 }).map((levels) => levels.join('/'))
const filter = fc
  .array(fc.oneof(level, fc.constant('+')), { minLength: 1, maxLength: 4 })
  .chain((levels) => fc.constantFrom([...levels.slice(1), '#'], [...levels, '#'], ['+', ...levels], levels))
  .map((levels) => levels.join('/'))

const LARGE = 32 << 20

/** A dictionary that is driven as the state writer does. */
class Written {
  readonly kv = new ModelKv()
  readonly dictionary: TopicDictionary
  end = 0

  constructor(budget: TopicBudget) {
    this.dictionary = new TopicDictionary(new StoredLog(0, this.kv, false), budget)
  }

  /** One record for each name, with all rows saved as far as the budget needs it. */
  static async of(names: readonly string[], budget: TopicBudget): Promise<Written> {
    const log = new Written(budget)
    await log.append(names)
    await log.append([])
    return log
  }

  async write(names: readonly string[], change: (name: string, operations: KvOperation[]) => unknown): Promise<void> {
    const operations: KvOperation[] = []
    await this.dictionary.prefetch(names)
    for (const name of names) change(name, operations)
    this.dictionary.save(this.end, operations)
    await this.kv.write(operations, { sync: false })
    this.dictionary.onWritten()
  }

  append(names: readonly string[]): Promise<void> {
    return this.write(names, (name) => this.dictionary.touch(name, this.end++))
  }

  async select(filters: readonly string[], from = 0): Promise<readonly string[] | undefined> {
    return (await this.dictionary.search.select(new FilterSet(filters), from, 256))?.map(({ name }) => name).sort()
  }
}

const numbered = (count: number, nameOf: (at: number) => string): string[] => Array.from({ length: count }, (_, at) => nameOf(at))

test('D6: the trie finds exactly the topics that match, while topics come and go', () => {
  fc.assert(
    fc.property(
      fc.uniqueArray(topic, { maxLength: 40 }),
      fc.array(fc.nat()),
      fc.array(filter, { maxLength: 10 }),
      (names, gone, filters) => {
        const trie = new TopicTrie()
        const topics = new Map(names.map((name, id) => [name, { id, name, last: 0 }]))
        for (const one of topics.values()) trie.add(one)
        for (const at of gone) {
          const name = names[at % Math.max(names.length, 1)]
          const one = name === undefined ? undefined : topics.get(name)
          if (one === undefined) continue
          trie.remove(one)
          topics.delete(one.name)
        }
        for (const one of filters) {
          const found = trie.match(one, 10_000)?.map(({ name }) => name)
          assert.deepEqual(found?.sort(), [...topics.keys()].filter((name) => matches(one, name)).sort(), one)
        }
      },
    ),
    { numRuns: 500, seed: 20_260_104 },
  )
})

test('D6: a search finds exactly the matching topics with newer records, whatever is cached', async () => {
  const writes = fc.array(fc.array(topic, { maxLength: 60, size: 'max' }), { minLength: 2, maxLength: 4 })
  const searches = fc.array(fc.tuple(fc.array(filter, { minLength: 1, maxLength: 2 }), fc.nat(60)), { minLength: 10 })
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(0, 8000, LARGE), writes, searches, async (bytesMax, batches, queries) => {
      const log = new Written(new TopicBudget(bytesMax))
      for (const names of batches) await log.append(names)
      const records = batches.flat()
      assert.equal(log.dictionary.size, new Set(records).size)
      for (const [filters, from] of queries) {
        const expected = new Set(records.slice(from).filter((name) => filters.some((one) => matches(one, name))))
        assert.deepEqual(await log.select(filters, from), [...expected].sort(), filters.join(' '))
      }
    }),
    { numRuns: 100, seed: 20_260_104 },
  )
})

for (const bytesMax of [LARGE, 50_000])
  test(`D6: a search gives up instead of visiting too much, with a cache of ${bytesMax} bytes`, async () => {
    const log = await Written.of(
      numbered(10_000, (at) => `d/${at}/t`),
      new TopicBudget(bytesMax),
    )
    assert.deepEqual(await log.select(['+/7/x']), [])
    assert.deepEqual(await log.select(['d/7/+', 'd/8/t', 'd/9/#']), ['d/7/t', 'd/8/t', 'd/9/t'])
    assert.deepEqual(await log.select(['d/7/+'], 8), [])
    assert.ok(log.kv.pairsRead < 50, `${log.kv.pairsRead} rows read`)
    assert.equal(await log.select(['d/+/t']), undefined)
    assert.equal(await log.select(['d/+/x']), undefined)
    log.kv.pairsRead = 0
    assert.equal(await log.select(['d/+/x']), undefined)
    assert.equal((await log.select(['#'], 9_900))?.length, 100)
    assert.equal(log.kv.pairsRead, 0)
  })

for (const bytesMax of [LARGE, 0])
  test(`a removed topic gets a new id when it returns, and an evicted one keeps its id, with a cache of ${bytesMax} bytes`, async () => {
    const log = await Written.of(['a', 'b', 'c', 'b', 'd'], new TopicBudget(bytesMax))
    const { dictionary } = log
    await log.write(['a', 'b', 'c'], (name, operations) => dictionary.removeIfBefore(name, 3, operations))
    await log.append(['a', 'b'])
    assert.deepEqual(Object.fromEntries(await dictionary.namesOf([0, 1, 2, 3, 4, 5])), { 1: 'b', 3: 'd', 4: 'a' })
    assert.deepEqual([dictionary.size, log.kv.count(0, 't'), log.kv.count(0, 'x')], [3, 3, 3])
  })

test('logs share one budget, and the largest cache shrinks first', async () => {
  const budget = new TopicBudget(20_000)
  const small = await Written.of(['a', 'b', 'c'], budget)
  const logs = [small]
  for (let count = 0; count < 4; count++) {
    const log = new Written(budget)
    for (let write = 0; write < 40; write++) await log.append(numbered(5, (at) => `${write}-${at}`))
    await log.append([])
    logs.push(log)
    assert.ok(budget.bytes <= budget.bytesMax, `${budget.bytes} bytes`)
  }
  assert.equal(small.dictionary.isFullyCached, true)
  for (const { dictionary } of logs) dictionary.release()
  assert.equal(budget.bytes, 0)
})

test('a topic that another log evicts during the lookup of a write keeps its id', async () => {
  const budget = new TopicBudget(500)
  const log = await Written.of(['a', 'b', 'c'], budget)
  assert.equal(log.dictionary.isCached('b'), true)
  const writing = log.append(['a', 'b'])
  budget.charge(500)
  budget.trim()
  assert.equal(log.dictionary.isCached('b'), false)
  await writing
  assert.deepEqual([(await log.dictionary.find('b'))?.id, log.dictionary.size], [1, 3])
})

test('backfilled records put their topics in order, and never lower a last position', () => {
  const { dictionary } = new Written(new TopicBudget(LARGE))
  dictionary.touch('new/a', 100)
  dictionary.touch('new/b', 110)
  for (const [name, last] of [
    ['old/a', 1],
    ['old/b', 3],
    ['old/a', 5],
    ['new/a', 7],
    ['old/c', 7],
  ] as const)
    dictionary.touchOld(name, last)
  const order = (): readonly string[] => dictionary.cachedBefore(200, 10).map(({ name, last }) => `${name} ${last}`)
  assert.deepEqual(order(), ['old/b 3', 'old/a 5', 'old/c 7', 'new/a 100', 'new/b 110'])
  dictionary.touch('old/c', 120)
  dictionary.touchOld('old/b', 9)
  assert.deepEqual(order(), ['old/a 5', 'old/b 9', 'new/a 100', 'new/b 110', 'old/c 120'])
})
