// SPDX-License-Identifier: Apache-2.0
// No read plan returns records removed from the middle of a log, and readers are notified of the loss.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import fc from 'fast-check'
import { matches } from '#base/topic-filter'
import { depth } from '../../../depth.ts'
import { EngineNode, recordsOf, type SeenRecord, STORED_LOGS } from '../engine-node.ts'
import { ModelKv } from '../model-kv.ts'

const HOUR_MS = 3_600_000
const FEW_TOPICS = ['a', 'a/b', 'a/c', 'b', 'b/c/d', '$sys']
const MANY_TOPICS = [...FEW_TOPICS, ...Array.from({ length: 300 }, (_, at) => `many/${at % 20}/${at}`)]
const FILTERS = [['#'], ['a'], ['a/b', 'b'], ['a/+'], ['+'], ['+/b'], ['$sys/#', 'b/#'], ['many/#'], ['many/3/+', 'a'], ['$sys']]

type Step =
  | { readonly kind: 'write'; readonly topics: readonly number[]; readonly bytes: number }
  | { readonly kind: 'remove'; readonly topic: number }
  | { readonly kind: 'flush' | 'restart' | 'round' }

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      topics: fc.array(fc.nat(), { minLength: 1, maxLength: 12 }),
      bytes: fc.integer({ min: 0, max: 600 }),
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('remove' as const), topic: fc.nat() }) },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constantFrom('flush' as const, 'flush' as const, 'restart' as const, 'round' as const) }),
  },
)

/** Reads the log in every supported way. */
async function check(node: EngineNode, log: number, model: readonly SeenRecord[], end: number): Promise<void> {
  for (const filters of FILTERS)
    for (const from of [0, end >> 1]) {
      const expected = model.filter(({ position, topic }) => position >= from && filters.some((filter) => matches(filter, topic)))
      assert.deepEqual(await node.readAll(log, filters, from, 3000), expected, `${filters} from ${from}`)
    }
  const positions = Array.from({ length: end }, (_, position) => position)
  assert.deepEqual(recordsOf(await node.engine.defaultTenant.fetch(log, positions)), model, 'by their positions')
}

for (const { storage, log } of STORED_LOGS) {
  describe(`removal from the middle of a log of type ${storage}`, () => {
    test('no read plan returns removed records, whether cached or after a restart', async () => {
      await fc.assert(
        fc.asyncProperty(
          fc.constantFrom(FEW_TOPICS, MANY_TOPICS),
          fc.constantFrom(0, 2000, 1 << 20),
          fc.array(step, { minLength: 5, maxLength: 30 }),
          async (topics, tailBytes, steps) => {
            let node = await EngineNode.start({ tailBytes, retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: HOUR_MS } })
            let model: SeenRecord[] = []
            let end = 0
            const write = async (names: readonly string[], payload: string): Promise<void> => {
              await node.write(
                log,
                names.map((topic) => ({ topic, payload })),
              )
              for (const topic of names) model.push({ position: end++, topic, payload })
            }
            if (topics === MANY_TOPICS) await write(topics, '')
            for (const [at, one] of steps.entries()) {
              if (one.kind === 'write')
                await write(
                  one.topics.map((index) => topics[index % topics.length] as string),
                  `${at}`.padEnd(one.bytes, '.'),
                )
              else if (one.kind === 'flush') await node.flush()
              else if (one.kind === 'round') await node.clock.pass(HOUR_MS)
              else if (one.kind === 'restart') node = await node.restart()
              else if (one.kind === 'remove') {
                const topic = topics[one.topic % topics.length] as string
                await node.engine.defaultTenant.removeTopic(storage, topic)
                model = model.filter((record) => record.topic !== topic)
              }
            }
            await check(node, log, model, end)
            await check(await node.restart(), log, model, end)
          },
        ),
        { numRuns: depth(10, 40), seed: 20_260_305 },
      )
    })

    test('records deleted by retention are not delivered from memory either', async () => {
      const topics = [{ filter: 'short', maxAgeMs: HOUR_MS, maxBytes: 0 }]
      const node = await EngineNode.start({ retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: 2 * HOUR_MS, topics } })
      await node.write(log, [{ topic: 'short' }, { topic: 'long' }])
      await node.flush()
      assert.equal((await node.readAll(log, ['short'])).length, 1)
      await node.clock.pass(2 * HOUR_MS)
      assert.deepEqual(await node.readAll(log, ['short']), [])
      assert.equal((await node.readAll(log, ['#'])).length, 1)
    })

    test('Q20: a reader whose cursor is inside the affected chunk is notified too', async () => {
      const node = await EngineNode.start({ tailBytes: 0 })
      await node.write(
        log,
        ['gone', 'here', 'gone', 'here', 'gone'].map((topic) => ({ topic })),
      )
      await node.flush()
      await node.engine.defaultTenant.removeTopic(storage, 'gone')
      const removed = async (from: number, filter: string): Promise<number | undefined> =>
        (await node.engine.defaultTenant.read({ log, from, filters: [filter], bytesMax: 1000 })).removed
      assert.equal(await removed(0, 'gone'), 3)
      assert.equal(await removed(4, '#'), 1, 'rather too many than none')
      assert.equal(await removed(0, 'here'), undefined)
      assert.equal(await removed(5, 'gone'), undefined)
    })

    test("messages published during a topic's removal are kept, also after a restart", async () => {
      const node = await EngineNode.start({ tailBytes: 0 })
      await node.write(log, [{ topic: 'busy', payload: 'old' }])
      await node.flush()
      node.kv.hold()
      const removed = node.engine.defaultTenant.removeTopic(storage, 'busy')
      await node.clock.pass(0)
      await node.write(log, [{ topic: 'busy', payload: 'new' }])
      node.kv.release()
      await removed
      await node.flush()
      for (const one of [node, await node.restart()])
        assert.deepEqual(await one.readAll(log, ['busy']), [{ position: 1, topic: 'busy', payload: 'new' }])
    })

    test('removed records are no longer counted, and a log without topics stores nothing', async () => {
      const node = await EngineNode.start({ tailBytes: 0 })
      for (const topic of ['a', 'b', 'a']) {
        await node.write(log, [{ topic, payload: 'p'.repeat(500) }, { topic: 'c' }])
        await node.flush()
      }
      const bytes = (): number => node.engine.storage()[log]?.bytes ?? Number.NaN
      const before = bytes()
      await node.engine.defaultTenant.removeTopic(storage, 'a')
      assert.ok(bytes() <= before - 1000, `${bytes()} of ${before} bytes left`)
      await node.engine.defaultTenant.removeTopic(storage, 'b')
      await node.engine.defaultTenant.removeTopic(storage, 'c')
      assert.equal(bytes(), 0)
      assert.equal(node.kv.count(log, 'p'), 0)
      assert.equal(node.kv.count(log, 'r'), 0)
    })
  })
}

test('a topic that was deleted on a standalone node is also deleted by a later replica of its segment log', async () => {
  const log = 2
  const node = await EngineNode.start({ retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: HOUR_MS } })
  await node.write(log, [{ topic: 'here' }, { topic: 'gone' }])
  await node.engine.defaultTenant.removeTopic('segment', 'gone')
  const replica = await node.restart(new ModelKv())
  await replica.flush()
  await replica.clock.pass(HOUR_MS)
  assert.deepEqual(
    (await replica.readAll(log, ['#'])).map(({ topic }) => topic),
    ['here'],
  )
})

test('L28: segment entries without readable records are deleted immediately, regardless of age', async () => {
  const log = 2
  const node = await EngineNode.start({ tailBytes: 0, retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: HOUR_MS } })
  for (const topic of ['gone', 'gone', 'here', 'gone']) {
    await node.write(log, [{ topic }])
    await node.flush()
  }
  await node.clock.pass(HOUR_MS)
  assert.equal(node.group(log).compactedTo, 1)
  await node.engine.defaultTenant.removeTopic('segment', 'gone')
  await node.clock.pass(HOUR_MS)
  assert.equal(node.group(log).compactedTo, 3)
  assert.deepEqual(node.engine.defaultTenant.extent(log), { first: 0, end: 4 })
  const result = await node.engine.defaultTenant.read({ log, from: 0, filters: ['#'], bytesMax: 1000 })
  assert.deepEqual(
    { next: result.next, from: result.from, removed: result.removed, records: recordsOf(result.batches).length },
    { next: 4, from: 0, removed: 3, records: 1 },
  )
  assert.equal((await (await node.restart()).readAll(log, ['#'])).length, 1)
  assert.deepEqual(node.crashes, [])
})
