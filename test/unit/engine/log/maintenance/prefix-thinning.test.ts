// SPDX-License-Identifier: Apache-2.0
// Topics whose max_age is above the default, in stripes that they share with others.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import type { StripeMachine } from '../../../../../src/engine/log/stripe-machine.ts'
import { resolverOf } from '../../../contract/topic/resolvers.ts'
import { EngineNode, type NodeOptions, recordsOf, settled } from '../../engine-node.ts'

const LOGS = { rocksdb: 0, segment: 2 }
const HOUR_MS = 3_600_000
const TOPICS = [
  { filter: 'long/#', maxAgeMs: 20 * HOUR_MS, maxBytes: 0 },
  { filter: 'medium', maxAgeMs: 10 * HOUR_MS, maxBytes: 0 },
]

const start = (maxBytes = 0, options: NodeOptions = {}): Promise<EngineNode> =>
  EngineNode.start({ tailBytes: 0, retention: { maxAgeMs: 2 * HOUR_MS, maxBytes, intervalMs: HOUR_MS, topics: TOPICS }, ...options })

async function fill(node: EngineNode, log: LogId, count: number, longBytes = 1): Promise<void> {
  for (let at = 0; at < count; at++) {
    const other = { topic: `other/${at}`, payload: 'p'.repeat(1000), key: 'k' }
    await node.write(log, [other, { topic: 'long/1', payload: `${at}`.padEnd(longBytes) }, { topic: 'medium' }])
    await node.flush()
  }
}

async function passHours(node: EngineNode, hours: number): Promise<void> {
  for (let hour = 0; hour < hours; hour++) {
    await node.clock.pass(HOUR_MS)
    await node.flush()
  }
  assert.deepEqual(node.crashes, [])
}

const countsIn = (node: EngineNode, log: LogId): Promise<number[]> =>
  Promise.all(['other/#', 'medium', 'long/#'].map(async (filter) => (await node.readAll(log, [filter])).length))

for (const [storage, log] of Object.entries(LOGS))
  describe(`long-lived topics in a ${storage} stripe`, () => {
    it('expire at their own ages, and keep no entry, topic row or key of their neighbours', async () => {
      const first = await start()
      await fill(first, log, 10)
      await passHours(first, 3)
      assert.deepEqual(await countsIn(first, log), [0, 10, 10])
      assert.deepEqual([first.kv.count(log, 'r'), first.kv.count(log, 't'), first.kv.count(log, 'k')], [20, 2, 0])
      if (storage === 'segment') assert.equal(first.group(log).compactedTo, first.group(log).entries.length)
      const node = await first.restart()
      await passHours(node, 8)
      assert.deepEqual(await countsIn(node, log), [0, 0, 10])
      await passHours(node, 10)
      assert.deepEqual(node.engine.defaultTenant.extent(log), { first: 30, end: 30 })
      assert.deepEqual([node.kv.count(log, 'r'), node.kv.count(log, 't'), node.engine.warnings()], [0, 0, []])
    })

    it('follow later changes of the ages', async () => {
      const node = await start()
      await fill(node, log, 10)
      await passHours(node, 4)
      node.engine.defaultTenant.setTopics(resolverOf([{ filter: 'medium', maxAge: HOUR_MS }], { maxAge: 30 * HOUR_MS }))
      await passHours(node, 20)
      assert.deepEqual(await countsIn(node, log), [0, 0, 10])
      node.engine.defaultTenant.setTopics(resolverOf([], { maxAge: 2 * HOUR_MS }))
      await passHours(node, 1)
      assert.deepEqual(await countsIn(node, log), [0, 0, 0])
    })

    it("leave their neighbours' readers a loss report, which is an upper bound after a restart", async () => {
      const node = await start()
      await fill(node, log, 10)
      await passHours(node, 3)
      const reportsOf = ({ engine }: EngineNode) =>
        Promise.all(
          [['other/#'], ['#'], ['long/#']].map(async (filters) => {
            const { from, lost, removed } = await engine.defaultTenant.read({ log, from: 3, filters, bytesMax: 1 << 20 })
            return [from, lost ?? removed]
          }),
        )
      const others = [
        [3, 9],
        [3, undefined],
      ]
      assert.deepEqual(await reportsOf(node), [[30, { records: 9, isExact: true }], ...others])
      const restarted = await node.restart()
      assert.deepEqual(
        await reportsOf(restarted),
        [
          [3, undefined],
          [3, undefined],
          [3, undefined],
        ],
        'a durable reader has lost nothing',
      )
      restarted.engine.defaultTenant.setTopics(
        resolverOf([{ filter: 'long/#', maxAge: 20 * HOUR_MS }], { maxAge: HOUR_MS, unread: 'delete' }),
      )
      assert.deepEqual(await reportsOf(restarted), [[30, { records: 27, isExact: false }], ...others])
    })

    it("are not displaced by their neighbours' volume, and warn when their own exceeds the size limit", async () => {
      const node = await start(10_000)
      await fill(node, log, 40)
      await passHours(node, 1)
      const [others = 0, ...kept] = await countsIn(node, log)
      assert.ok(others >= 7 && others < 10, `${others} others are left`)
      assert.deepEqual([kept, node.engine.warnings()], [[40, 40], []])
      await fill(node, log, 40, 1000)
      await passHours(node, 1)
      const [, , long = 0] = await countsIn(node, log)
      assert.ok(long >= 11 && long < 15, `${long} are left`)
      assert.match(node.engine.warnings().join(), /before their topic's max_age by a size limit/)
    })

    it('cost a round the same however much is kept, also after a restart', async () => {
      const readsWith = async (chunks: number): Promise<number> => {
        const first = await start()
        await fill(first, log, chunks)
        await passHours(first, 12)
        const node = await first.restart()
        const before = node.kv.pairsRead
        await passHours(node, 2)
        return node.kv.pairsRead - before
      }
      assert.equal(await readsWith(900), await readsWith(300))
    })
  })

it('a read that has listed a chunk still gets the topics that thinning leaves in it', async (context) => {
  const node = await start()
  await fill(node, LOGS.segment, 3)
  await passHours(node, 3)
  const stored = (node.engine.machines().find(({ id }) => id === LOGS.segment)?.machine as StripeMachine | undefined)?.stored
  assert.ok(stored)
  const chunks = await stored.log.chunks(0, 9, 3)
  // The expired topic still has a name, as it would with newer records.
  context.mock.method(stored.writer, 'removeTopics', async () => 0)
  await passHours(node, 8)
  const sets = await stored.records.ofChunks(chunks, new Set(chunks[0]?.topicIds))
  assert.deepEqual(
    recordsOf(sets.flat()).map(({ position }) => position),
    [1, 4, 7],
  )
})

it('an unreadable entry stops thinning with a warning, until it is repaired', async (context) => {
  const node = await start()
  await fill(node, LOGS.segment, 5)
  const read = context.mock.method(node.group(LOGS.segment), 'read', () =>
    Promise.reject(new PlatformError(ERROR_CODES.dataDamaged, 'bad')),
  )
  await passHours(node, 3)
  assert.match(node.engine.warnings().join(), /retention waits for unreadable/)
  read.mock.restore()
  await passHours(node, 1)
  assert.deepEqual(await countsIn(node, LOGS.segment), [0, 5, 5])
})

for (const isEnough of [true, false])
  it(`low disk space ${isEnough ? 'spares long-lived topics if the others free enough' : 'warns when it takes long-lived topics'}`, async () => {
    const sizeBytes = 1 << 20
    let isLow = (): boolean => false
    const disk = { space: async () => ({ freeBytes: isLow() ? sizeBytes / 5 : sizeBytes, sizeBytes }) }
    const node = await start(0, {
      diskSpace: { disk, freeMinBytes: Number.POSITIVE_INFINITY, queueBytesMax: 0, reclaimLog: async () => {} },
    })
    node.engine.defaultTenant.setHoldSource(async () => {})
    await fill(node, LOGS.segment, 20)
    isLow = () => !isEnough || node.group(LOGS.segment).compactedTo <= 20
    await node.clock.pass(1_000)
    await settled()
    assert.deepEqual(await countsIn(node, LOGS.segment), isEnough ? [0, 20, 20] : [0, 0, 0])
    assert.equal(/before their topic's max_age/.test(node.engine.warnings().join()), !isEnough)
  })
