// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { scanLevel } from '../../../../../src/engine/log/topic/level-scan.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { byBytes, expectedLevel, randomTopics } from '../../../broker/topic-tree/tree-model.ts'

function storeOf(topics: readonly string[]) {
  const rows = topics.toSorted(byBytes).map((name, id) => ({ id, name, last: 0, key: Buffer.from(name) }))
  const store = {
    rowsRead: 0,
    scan: async (from: string, to: string | undefined, limit: number) => {
      const [gte, lt] = [Buffer.from(from), to === undefined ? Buffer.of(0xff) : Buffer.from(to)]
      const page = rows.filter(({ key }) => key.compare(gte) >= 0 && key.compare(lt) < 0).slice(0, limit)
      store.rowsRead += page.length
      return page
    },
  }
  return store
}

test('a level has the children of the listed topics in order, whatever their names', async () => {
  for (let seed = 0; seed < 100; seed++) {
    const random = new SimRandom(seed)
    const topics = randomTopics(random, 80)
    const listed = new Set(topics.filter(() => random.chance(0.7)))
    const store = storeOf(topics)
    for (const parent of ['', '/', 'a/']) {
      for (const from of ['', '-', 'a', 'a-']) {
        const range = { parent, from, count: random.range(1, 8) }
        const expected = expectedLevel([...listed], parent).filter(({ name }) => byBytes(name, from) >= 0)
        const found = await scanLevel(store, range, ({ name }) => listed.has(name))
        assert.deepEqual(found, expected.slice(0, range.count), `seed ${seed}, ${JSON.stringify(range)}`)
      }
    }
  }
})

test('a page reads neither the subtrees of its children nor their many siblings', async () => {
  const store = storeOf([...Array.from({ length: 1000 }, (_, at) => [`a/${at}`, `b-${at}`]).flat(), 'b/late'])
  assert.deepEqual(await scanLevel(store, { parent: '', from: '', count: 3 }, () => true), [
    { name: 'a', hasChildren: true },
    { name: 'b', hasChildren: true },
    { name: 'b-0', hasChildren: false },
  ])
  assert.ok(store.rowsRead < 50, `${store.rowsRead} rows read`)
})
