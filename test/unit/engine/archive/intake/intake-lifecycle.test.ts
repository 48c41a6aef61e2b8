// SPDX-License-Identifier: Apache-2.0
// No needed intake object is deleted, and no other remains.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { intakeNameOf } from '#contract/record/external-record'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { resolverOf } from '../../../contract/topic/resolvers.ts'
import { packedBatch } from '../../packed-samples.ts'
import { partitionOf } from '../../partition/partition-node.ts'
import { ArchivingNode, EPOCH_MS, OWNER, PLANT, SECOND } from '../archiving-node.ts'
import { AT_REST_MS, ExternalLog, KEEP_ALL, LOGS, ORDERS, textsOf } from './external-node.ts'

const OWN = 'a1b2c3d4e5f6'
const TRANSACTIONAL = { producer: 7, transaction: 'data' } as const

test('packs replace the intake objects, and the pointers leave the disk', async () => {
  const log = await ExternalLog.stripe()
  await log.send(textsOf(0, 5))
  await log.node.pass(3 * EPOCH_MS)
  assert.equal(log.objects.length, 5)
  const { unpackedBytes, pinnedEpochs, packs } = log.node.archives.report()[0] ?? {}
  assert.deepEqual({ unpackedBytes, pinnedEpochs, packs }, { unpackedBytes: 500, pinnedEpochs: 1, packs: 0 })
  await log.settle()
  assert.equal(log.node.localBytes(log.id), 0)
  assert.deepEqual([log.node.archives.report()[0]?.unpackedBytes, log.node.archives.report()[0]?.records], [0, 5])
  await log.restart()
  assert.deepEqual(await log.read(), textsOf(0, 5))
})

test('the size of the payloads makes a pack due, not that of the pointers', async () => {
  const log = await ExternalLog.stripe()
  await log.send(textsOf(0, 3, 1000))
  await log.node.pass(2 * SECOND)
  assert.equal(log.node.archives.report()[0]?.packs, 1)
})

test('a cluster without external topics writes only its heartbeats to the root store', async () => {
  const node = await ArchivingNode.start([PLANT])
  await node.write(0, ['plant/a'], 30)
  await node.pass(AT_REST_MS)
  assert.deepEqual(node.root.keys(''), ['archive-owner', `archive-writer/${OWNER}/cold`])
})

test("an orphan is deleted, even one that appears after its epoch was swept, but never another cluster's object", async () => {
  const log = await ExternalLog.stripe()
  const put = (owner: string): string => {
    const name = intakeNameOf({ owner, tenant: DEFAULT_TENANT, epoch: 1, stamp: 'f'.repeat(20) })
    log.node.cold.objects.set(name, Buffer.of(1))
    return name
  }
  log.node.cold.listedMax = 2
  await log.send(textsOf(0, 5))
  put(OWN)
  await log.settle()
  put(OWN)
  const foreign = put('0'.repeat(12))
  await log.node.pass(2 * EPOCH_MS)
  assert.deepEqual(log.objects, [foreign])
})

test('an open transaction keeps its epoch, and those of later records, until it ends', async () => {
  for (const isCommit of [true, false]) {
    const log = await ExternalLog.partition()
    const { node, id } = log
    await log.send(['before'])
    await node.during(node.engine.defaultTenant.partitions.beginTransaction(id, 7, 0, 0))
    assert.equal((await log.append(packedBatch('orders', ['k=inside'], TRANSACTIONAL))).kind, 'appended')
    await node.pass(2 * EPOCH_MS)
    await log.send(['after'])
    await node.pass(AT_REST_MS)
    assert.deepEqual([log.objects.length, log.pins.length], [3, 2])
    await node.during(node.engine.defaultTenant.partitions.endTransaction(id, { producer: 7, epoch: 0, coordinatorEpoch: 0, isCommit }))
    await log.settle()
    await log.restart()
    assert.deepEqual(await log.read(), isCommit ? ['before', 'inside', 'after'] : ['before', 'after'])
  }
})

test("a stuck log does not keep other logs' later objects", async () => {
  const log = await ExternalLog.partition()
  const { node } = log
  await node.during(node.engine.defaultTenant.partitions.beginTransaction(log.id, 7, 0, 0))
  await log.append(packedBatch('orders', ['k=inside'], TRANSACTIONAL))
  const needed = log.objects
  await node.pass(2 * EPOCH_MS)
  log.id = await node.engine.defaultTenant.partitions.create(partitionOf('orders', 1), undefined)
  node.cold.listedMax = 1
  await log.send(textsOf(0, 3))
  await node.pass(AT_REST_MS)
  assert.deepEqual(log.objects, needed)
})

test('a removed log and a removed topic leave no object', async () => {
  const partition = await ExternalLog.partition()
  await partition.send(textsOf(0, 3))
  await partition.node.during(partition.node.engine.defaultTenant.partitions.remove(partitionOf('orders', 0)))
  await partition.settle()

  const stripe = await ExternalLog.stripe()
  await stripe.send(['removed'])
  await stripe.send(['kept'], 'logs/b')
  const { node } = stripe
  assert.equal(await node.during(node.engine.defaultTenant.removeTopic('segment', 'logs/a')), true)
  assert.equal(await node.during(node.engine.defaultTenant.removeTopic('segment', 'never/written')), false)
  await stripe.settle()
  assert.deepEqual([await stripe.read(), await stripe.read('logs/b')], [[], ['kept']])
})

test('pointers are packed although their topic has since lost or changed its archive', async () => {
  for (const start of [ExternalLog.stripe, ExternalLog.partition])
    for (const tables of [[], [LOGS, ORDERS].map((table) => ({ ...table, archive: 'warm' }))]) {
      const log = await start()
      await log.send(textsOf(0, 30))
      log.node.setTopics(tables)
      await log.send(textsOf(30, 33))
      await log.settle()
      await log.restart()
      assert.deepEqual(await log.read(), textsOf(0, 33))
      const packed = log.node.archives.report().reduce((sum, { records }) => sum + records, 0)
      assert.ok(packed >= 30 && packed <= 33, `${packed} records are packed`)
    }
})

test("the node's retention drops no pointer while the archive is down, or after a restart", async () => {
  const log = await ExternalLog.stripe([LOGS], { retention: { maxAgeMs: SECOND, maxBytes: 1, intervalMs: SECOND } })
  await log.send(textsOf(0, 10))
  log.node.cold.isDown = true
  log.node.setTopics([])
  await log.node.pass(AT_REST_MS)
  await log.restart()
  await log.node.pass(AT_REST_MS)
  assert.equal(log.objects.length, 10)
  log.node.cold.isDown = false
  await log.settle()
  assert.deepEqual(await log.read(), textsOf(0, 10))
})

test("max_age expires a stripe's packs, but not those of a topic whose table is gone", async () => {
  const short = { ...LOGS, maxAge: 20 * SECOND }
  const log = await ExternalLog.stripe([short, { filter: '#' }])
  await log.send(textsOf(0, 30))
  await log.settle()
  assert.deepEqual([await log.read(), log.node.archives.report()[0]?.packs], [[], 0])

  log.node.setTopics([short, { ...LOGS, filter: '$audit/#' }])
  await log.node.pass(SECOND)
  await log.send(['kept'], '$audit/a')
  log.node.setTopics([short])
  await log.settle()
  assert.deepEqual(await log.read('$audit/a'), ['kept'])
})

test("a partition's retention time, retention size and trim remove its packs", async () => {
  const packsOf = ({ node }: ExternalLog): number => [...node.cold.objects.keys()].filter((name) => name.endsWith('.pack')).length
  const timed = await ExternalLog.partition({ ...KEEP_ALL, maxAgeMs: 30 * SECOND })
  await timed.send(textsOf(0, 30))
  await timed.node.pass(20 * SECOND)
  assert.deepEqual(await timed.read(), textsOf(0, 30))
  await timed.settle()
  assert.deepEqual([timed.node.engine.defaultTenant.extent(timed.id).first, packsOf(timed)], [30, 0])

  const sized = await ExternalLog.partition({ ...KEEP_ALL, maxBytes: 10_000 })
  await sized.send(textsOf(0, 40, 1000))
  await sized.settle()
  const { first } = sized.node.engine.defaultTenant.extent(sized.id)
  assert.ok(first >= 15 && first <= 33, `starts at ${first}`)
  assert.deepEqual(await sized.read(), textsOf(first, 40, 1000))

  const trimmed = await ExternalLog.partition()
  await trimmed.send(textsOf(0, 30))
  await trimmed.node.during(trimmed.node.engine.defaultTenant.partitions.trim(trimmed.id, 27))
  await trimmed.settle()
  assert.deepEqual([await trimmed.read(), packsOf(trimmed)], [textsOf(27, 30), 1])
})

test("a partition's retention spares what was archived while the topic was local, until that is trimmed", async () => {
  for (const limit of [{ maxAgeMs: 100 * SECOND }, { maxBytes: 100 }]) {
    const log = await ExternalLog.partition({ ...KEEP_ALL, ...limit })
    const { node } = log
    node.setTopics([{ filter: 'orders', archive: 'cold' }])
    await log.send(textsOf(0, 3))
    await log.settle()
    node.setTopics([ORDERS])
    await log.send(textsOf(3, 9, 1000))
    await log.settle()
    node.setTopics([])
    await node.pass(2 * SECOND)
    assert.deepEqual(await log.read(), [...textsOf(0, 3), ...textsOf(3, 9, 1000)])
    assert.match(node.archives.warnings().join(), /retention of the Kafka topic 'orders' is suspended/)

    await node.during(node.engine.defaultTenant.partitions.trim(log.id, 3))
    await node.pass(5 * SECOND)
    assert.ok(node.engine.defaultTenant.extent(log.id).first > 3)
    assert.deepEqual(node.archives.warnings(), [])
  }
})

test('retention takes the packs of a formerly external partition before its local records', async () => {
  const log = await ExternalLog.partition({ ...KEEP_ALL, maxBytes: 10_000 })
  await log.send(textsOf(0, 3, 1000))
  await log.settle()
  log.node.setTopics([])
  for (let end = 6; end <= 30; end += 3) {
    await log.send(textsOf(end - 3, end, 1000))
    await log.node.pass(3 * SECOND)
    assert.deepEqual(await log.read(), textsOf(log.node.engine.defaultTenant.extent(log.id).first, end, 1000))
  }
  assert.ok(log.node.engine.defaultTenant.extent(log.id).first > 10)
})

test('retention of an external partition continues while the removal of its table is held', async () => {
  const log = await ExternalLog.partition({ ...KEEP_ALL, maxBytes: 10_000 })
  await log.send(textsOf(0, 3, 1000))
  log.node.setTopics([])
  log.node.archives.setTopics(
    DEFAULT_TENANT,
    new TopicResolver(resolverOf([]).policy, [{ id: 'held', policy: resolverOf([ORDERS]).policy }]),
  )
  await log.send(textsOf(3, 30, 1000))
  await log.node.pass(5 * SECOND)
  const { first } = log.node.engine.defaultTenant.extent(log.id)
  assert.ok(first > 10)
  assert.deepEqual([await log.read(), log.node.archives.warnings()], [textsOf(first, 30, 1000), []])
})

test('retention of a formerly archived partition waits behind its packs, and says so', async () => {
  const log = await ExternalLog.partition({ ...KEEP_ALL, maxAgeMs: 10 * SECOND })
  const { node } = log
  for (const [at, tables] of [[{ filter: 'orders', archive: 'cold' }], []].entries()) {
    node.setTopics(tables)
    await log.send(textsOf(3 * at, 3 * at + 3))
    await log.settle()
  }
  assert.deepEqual(await log.read(), textsOf(0, 6))
  assert.match(node.archives.warnings().join(), /'orders' is suspended/)
  await node.during(node.engine.defaultTenant.partitions.trim(log.id, 3))
  await node.pass(5 * SECOND)
  assert.deepEqual([node.engine.defaultTenant.extent(log.id).first, node.archives.warnings()], [6, []])
})

test('a pack whose upload is being retried does not follow a reload to a wrong store', async () => {
  const log = await ExternalLog.stripe()
  const { node } = log
  await log.send(['kept'])
  node.cold.isDown = true
  await node.pass(AT_REST_MS)
  node.relocateCold(node.warm)
  await node.pass(3 * EPOCH_MS)
  assert.deepEqual([...node.warm.objects.keys()], [])

  node.cold.isDown = false
  node.relocateCold(node.cold)
  await log.settle()
  await log.restart()
  assert.deepEqual(await log.read(), ['kept'])
})

test('a trim inside an unpacked batch keeps the rest of that batch', async () => {
  const log = await ExternalLog.partition()
  await log.send(['a'])
  await log.append(packedBatch('orders', ['k=b', 'k=c', 'k=d']))
  await log.node.during(log.node.engine.defaultTenant.partitions.trim(log.id, 2))
  await log.node.pass(2 * SECOND)
  assert.deepEqual(await log.read(), ['c', 'd'])
  await log.settle()
  assert.deepEqual(await log.read(), ['c', 'd'])
})

test('a lost object blocks packing and is reported, until an operator removes its range', async () => {
  const log = await ExternalLog.stripe()
  await log.send(['first'])
  const known = log.objects
  await log.send(['lost'])
  const lost = log.objects.find((name) => !known.includes(name))
  await log.send(['last'])
  log.node.cold.objects.delete(lost ?? '')
  await log.restart()
  await log.node.pass(AT_REST_MS)
  assert.equal(log.objects.length, 2)
  assert.match(log.node.engine.warnings().join(), /positions 1 to 2 have lost their external payloads/)
  assert.deepEqual(log.node.archives.report()[0]?.damaged, [lost])
  assert.equal(await log.node.during(log.node.engine.removeCorrupt(log.id, 1, 2)), 1)
  await log.settle()
  assert.deepEqual([await log.read(), log.node.archives.warnings()], [['first', 'last'], []])
})

test("a restored log takes deleted payloads from the old cluster's packs, and deletes none of its objects", async () => {
  for (const hasOldClusterSwept of [true, false]) {
    const old = await ExternalLog.partition()
    await old.send(textsOf(0, 5))
    const backup = old.node.node.backup()
    if (hasOldClusterSwept) {
      await old.send(textsOf(5, 8))
      await old.settle()
    }
    const objects = [...old.node.cold.objects.keys()]
    old.node.root.restoreAs('copy-ffffffffffff')
    await old.restart(backup)
    await old.node.pass(3 * SECOND)
    assert.deepEqual(await old.read(), textsOf(0, 5))
    await old.send(['new'])
    await old.node.pass(AT_REST_MS)
    assert.deepEqual(
      [...old.node.cold.objects.keys()].filter((name) => name.includes(OWN) || name.startsWith('intake/')),
      objects.filter((name) => name.includes(OWN)),
    )
    for (const name of objects) if (name.includes(OWN)) old.node.cold.objects.delete(name)
    await old.restart()
    assert.deepEqual(await old.read(), [...textsOf(0, 5), 'new'])
  }
})
