// SPDX-License-Identifier: Apache-2.0
// Records move to an archive and stay readable.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { TopicDeletionTable } from '../../../../src/engine/log/state/topic-deletion-table.ts'
import { StripeMachine } from '../../../../src/engine/log/stripe-machine.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { recordsOf, STORED_LOGS } from '../engine-node.ts'
import { JsonFormat } from '../packed-samples.ts'
import { partitionOf, produce } from '../partition/partition-node.ts'
import { ArchivingNode, PLANT, SECOND } from './archiving-node.ts'

const MIXED = ['plant/1', 'office/1', 'plant/2']
const SEGMENT = 2

for (const { storage, log } of STORED_LOGS) {
  test(`${storage}: archived and local records are read in their order, from any position and after a restart`, async () => {
    const one = await ArchivingNode.start([PLANT])
    await one.write(log, MIXED, 40)
    const before = one.localBytes(log)
    await one.pass(20 * SECOND)
    assert.ok(one.localBytes(log) < before / 2, 'the copies of two topics of three have gone')
    await one.write(log, MIXED, 3)
    for (const incarnation of [1, 2]) {
      for (const from of [0, 1, 59, 119, 120, 125])
        assert.deepEqual(await one.read(log, ['#'], from), one.expected(log, '', from), `incarnation ${incarnation}`)
      assert.deepEqual(await one.read(log, ['plant/2'], 0, 1), one.expected(log, 'plant/2'))
      const fetched = await one.during(one.engine.defaultTenant.fetch(log, [0, 1, 2, 100, 126]))
      assert.deepEqual(
        recordsOf(fetched),
        [0, 1, 2, 100, 126].map((position) => one.expected(log)[position]),
      )
      await one.restart()
    }
  })

  test(`${storage}: retention waits for an archive that is down, and readers see no loss afterwards`, async () => {
    const one = await ArchivingNode.start([PLANT], { retention: { maxAgeMs: 2 * SECOND, maxBytes: 1000, intervalMs: SECOND } })
    one.cold.isDown = true
    await one.write(log, MIXED, 30)
    await one.pass(60 * SECOND)
    assert.deepEqual(await one.read(log, ['plant/#']), one.expected(log, 'plant/'))
    assert.match(one.engine.warnings().join(), /fails at writing.*is down/)
    one.cold.isDown = false
    await one.pass(30 * SECOND)
    assert.deepEqual([one.localBytes(log), one.engine.warnings(), one.engine.defaultTenant.extent(log).first], [0, [], 0])
    assert.equal(
      (await one.during(one.engine.defaultTenant.read({ log, from: 0, filters: ['#'], bytesMax: 1e6 }))).removed !== undefined,
      true,
    )
    await one.restart()
    const { from, lost, removed } = await one.during(one.engine.defaultTenant.read({ log, from: 0, filters: ['plant/#'], bytesMax: 100 }))
    assert.deepEqual({ from, lost, removed }, { from: 0, lost: undefined, removed: undefined })
    assert.deepEqual(await one.read(log, ['#']), one.expected(log, 'plant/'))
  })
}

test('records stored before archiving was enabled are archived too, once each', async () => {
  const one = await ArchivingNode.start([])
  await one.write(SEGMENT, MIXED, 30)
  one.setTopics([PLANT])
  await one.pass(20 * SECOND)
  one.setTopics([{ ...PLANT, filter: 'office/#' }, PLANT])
  await one.write(SEGMENT, MIXED, 5)
  await one.pass(20 * SECOND)
  assert.deepEqual([one.localBytes(SEGMENT), one.archives.report()[0]?.records], [0, 105])
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT))
})

test('local copies stay while a move to a short-lived archive is held, so an undo loses nothing', async () => {
  const archives = [{ name: 'cold', maxAge: 30 * SECOND }]
  const [before, after] = [resolverOf([], {}, archives), resolverOf([PLANT], {}, archives)]
  const one = await ArchivingNode.start([])
  await one.write(SEGMENT, MIXED, 30)
  one.setTopics([PLANT], new TopicResolver(after.policy, [{ id: 'move', policy: before.policy }]))
  await one.pass(20 * SECOND)
  assert.equal(one.archives.report()[0]?.records, 60, 'archiving goes on during the hold')
  one.setTopics([], before)
  await one.pass(60 * SECOND)
  assert.equal(one.archives.report()[0]?.records, 60, 'the packs last as long as the local copies')
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT))
})

test('a topic that moves to another archive, and then has none, is read from all three places', async () => {
  const one = await ArchivingNode.start([PLANT])
  for (const tables of [[{ ...PLANT, archive: 'warm' }], [], []]) {
    await one.write(SEGMENT, MIXED, 15)
    await one.pass(15 * SECOND)
    one.setTopics(tables)
  }
  assert.deepEqual(
    one.archives.report().map(({ records }) => records),
    [30, 30],
  )
  assert.deepEqual(await one.read(SEGMENT, ['plant/+']), one.expected(SEGMENT, 'plant/'))
})

test('an earlier policy without an archive excludes its topics from archiving', async () => {
  const one = await ArchivingNode.start([{ filter: 'plant/2' }, PLANT])
  await one.write(SEGMENT, MIXED, 15)
  await one.pass(20 * SECOND)
  assert.equal(one.archives.report()[0]?.records, 15)
  one.cold.isDown = true
  assert.deepEqual(
    await one.read(SEGMENT, ['plant/2', 'office/#']),
    one.expected(SEGMENT).filter(({ topic }) => topic !== 'plant/1'),
  )
  await assert.rejects(one.read(SEGMENT, ['plant/#']), { code: ERROR_CODES.notReady, message: /is down/ })
})

test('timestamp lookup works in packs, among local records, and in the gap that packs have left', async () => {
  const one = await ArchivingNode.start([PLANT])
  const times: number[] = []
  for (const topics of [['plant/1'], ['office/1'], ['plant/1'], ['plant/2'], ['office/1'], ['plant/1']]) {
    await one.pass(SECOND)
    times.push(one.node.clock.nowMs)
    await one.write(SEGMENT, topics, 10)
  }
  await one.pass(20 * SECOND)
  const found: number[] = []
  for (const timeMs of [0, ...times, one.node.clock.nowMs])
    found.push(await one.during(one.engine.defaultTenant.positionAt(SEGMENT, timeMs)))
  assert.deepEqual(found, [0, 0, 10, 20, 30, 40, 50, 60])
  assert.equal(await one.during(one.engine.defaultTenant.partitions.endOfMatching(SEGMENT, 'plant/2')), 40)
})

test('a timestamp lookup that ends inside a chunk does not skip the rest of the chunk', async () => {
  const one = await ArchivingNode.start([PLANT, { ...PLANT, filter: 'line/2', archive: 'warm' }])
  await one.write(SEGMENT, ['plant/1'], 30)
  await one.pass(5 * SECOND)
  const beganMs = one.node.clock.nowMs
  // No timer fires between these batches, so they share a chunk.
  for (const offsetMs of [0, 1, 2]) {
    one.node.clock.nowMs = beganMs + offsetMs
    await one.node.write(SEGMENT, [{ topic: 'office/1' }])
  }
  await one.pass(5 * SECOND)
  // Evicts records beyond the chunk, so that the lookup must consult the packs.
  await one.write(SEGMENT, ['line/2'], 30)
  await one.pass(80 * SECOND)
  const { machine } = one.engine.machines().find(({ id }) => id === SEGMENT) ?? assert.fail()
  assert.ok(machine instanceof StripeMachine)
  // A replica that has not evicted them yet finds the second batch in its tail.
  const inTail = 31
  assert.equal(await one.during(one.archives.searches.positionAt(machine, beganMs + 1, '+/1', inTail)), inTail)
})

test('timestamp lookup for a local topic does not need the archive of another topic', async () => {
  const one = await ArchivingNode.start([PLANT])
  await one.write(SEGMENT, MIXED, 1)
  await one.pass(SECOND / 2)
  const timeMs = one.node.clock.nowMs
  await one.write(SEGMENT, MIXED, 1)
  await one.pass(20 * SECOND)
  await one.restart()
  one.cold.isDown = true
  await assert.rejects(one.during(one.engine.defaultTenant.positionAt(SEGMENT, timeMs, 'plant/1')), { code: ERROR_CODES.notReady })
  const from = await one.during(one.engine.defaultTenant.positionAt(SEGMENT, timeMs, 'office/#'))
  assert.deepEqual(await one.read(SEGMENT, ['office/#'], from), one.expected(SEGMENT, 'office/').slice(1))
})

test('timestamp lookup works in packs when their series has ended before the log begins', async () => {
  const one = await ArchivingNode.start([PLANT], { retention: { maxAgeMs: 5 * SECOND, maxBytes: 0, intervalMs: SECOND } })
  const timeMs = one.node.clock.nowMs
  await one.write(SEGMENT, ['plant/1'], 10)
  await one.pass(20 * SECOND)
  one.setTopics([])
  await one.pass(SECOND)
  await one.write(SEGMENT, ['office/1'], 10)
  await one.pass(20 * SECOND)
  assert.equal(await one.during(one.engine.defaultTenant.positionAt(SEGMENT, timeMs)), 0)
  assert.equal(await one.during(one.engine.defaultTenant.positionAt(SEGMENT, one.node.clock.nowMs)), 20)
})

test("records past their topic's retention are hidden, and a pack is deleted once all its topics have expired", async () => {
  const one = await ArchivingNode.start([
    { ...PLANT, filter: 'plant/1', maxAge: 30 * SECOND },
    { ...PLANT, maxAge: 60 * SECOND },
  ])
  await one.write(SEGMENT, ['plant/1', 'plant/2'], 30)
  await one.pass(40 * SECOND)
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT, 'plant/2'))
  await one.pass(21 * SECOND)
  assert.deepEqual([one.archives.report()[0]?.packs, one.engine.defaultTenant.extent(SEGMENT).first], [0, 60])
  assert.ok(one.cold.packs.length > 0, 'readers may still be in the last ones')
  await one.pass(6 * SECOND)
  assert.equal(one.cold.packs.length, 0)
})

test('a removed topic is not read from its packs, and what is published to it later is', async () => {
  const one = await ArchivingNode.start([PLANT])
  await one.write(SEGMENT, ['plant/1', 'plant/2'], 20)
  await one.pass(20 * SECOND)
  assert.equal(await one.during(one.engine.defaultTenant.topics.deleteTopic('plant/1')), true)
  await one.write(SEGMENT, ['plant/1'], 2)
  await one.pass(20 * SECOND)
  await one.restart()
  assert.deepEqual(await one.read(SEGMENT, ['#']), [...one.expected(SEGMENT, 'plant/2'), ...one.expected(SEGMENT, '', 40)])
})

test('a partition keeps its first offset when its own retention removes the local copies, and a compacted one is not archived', async () => {
  const one = await ArchivingNode.start([{ filter: 't', archive: 'cold' }])
  const { engine } = one
  const compaction = { segmentMs: 0, segmentBytes: 0, lagMinMs: 1e9, tombstoneMs: 0, dirtyRatioMin: 1 }
  engine.useFormat(new JsonFormat())
  engine.defaultTenant.partitions.setRetentionLookup(({ index }) =>
    index === 0 ? { maxAgeMs: SECOND, maxBytes: 0 } : { maxAgeMs: 0, maxBytes: 0, compaction },
  )
  const log = await engine.defaultTenant.partitions.create(partitionOf('t', 0), undefined)
  const compacted = await engine.defaultTenant.partitions.create(partitionOf('t', 1), undefined)
  await one.pass(SECOND)
  for (const newestMs of [10, 30, 20]) for (const to of [log, compacted]) await produce(one.node, to, { count: 3, newestMs })
  await one.pass(65 * SECOND)
  assert.deepEqual([one.localBytes(log), engine.defaultTenant.extent(log).first, one.archives.report()[0]?.records], [0, 0, 9])
  assert.deepEqual(
    (await one.read(log, ['t'], 4)).map(({ position }) => position),
    [4, 5, 6, 7, 8],
  )
  const at = (timeMs: number): Promise<number | undefined> => one.during(engine.defaultTenant.partitions.packedAt(log, timeMs))
  assert.deepEqual([await at(5), await at(15), await at(31), await at(Number.POSITIVE_INFINITY)], [0, 3, undefined, 3])
  assert.equal(await one.during(engine.defaultTenant.partitions.packedAt(log, Number.POSITIVE_INFINITY, 6)), 6)
  await one.during(engine.defaultTenant.partitions.trim(log, 6))
  assert.equal(await at(Number.POSITIVE_INFINITY), 6, 'the newest record of the pack is trimmed away')
  await one.during(engine.defaultTenant.partitions.trim(log, 9))
  await one.pass(10 * SECOND)
  assert.deepEqual([engine.defaultTenant.extent(log).first, one.cold.packs.length], [9, 0])
})

test('the deletion of a fully evicted topic is logged, for the replicas that still have copies', async (context) => {
  const { mock: applied } = context.mock.method(TopicDeletionTable.prototype, 'applyCommand')
  const one = await ArchivingNode.start([PLANT])
  await one.write(SEGMENT, ['plant/1'], 20)
  await one.pass(30 * SECOND)
  assert.equal(one.localBytes(SEGMENT), 0)
  assert.equal(await one.during(one.engine.defaultTenant.removeTopic('segment', 'plant/1')), true)
  assert.deepEqual(
    applied.calls.map((call) => call.arguments[0]),
    ['plant/1'],
  )
})

test('local copies that are not due cost no reads, and a shorter keep_local applies at once', async () => {
  const one = await ArchivingNode.start([{ ...PLANT, keepLocal: 1000 * SECOND }])
  await one.write(SEGMENT, ['plant/1'], 40)
  await one.during(one.archives.packNow(10 * SECOND))
  await one.pass(10 * SECOND)
  const before = one.node.kv.pairsRead
  await one.archives.run(one.node.clock.realtime(), () => false)
  assert.equal(one.node.kv.pairsRead - before, 0)
  one.setTopics([PLANT])
  await one.pass(2 * SECOND)
  assert.equal(one.localBytes(SEGMENT), 0)
})
