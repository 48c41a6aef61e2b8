// SPDX-License-Identifier: Apache-2.0
// Deleted and expired payloads leave the store, and the records that shared their packs stay readable.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { TopicRetention } from '../../../../src/engine/log/maintenance/topic-retention.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { recordsOf } from '../engine-node.ts'
import { ArchivingNode, PLANT, SECOND } from './archiving-node.ts'
import { ExternalLog, textsOf } from './intake/external-node.ts'

const SEGMENT = 2
/** Twice `delete_after`, and a few rounds. */
const BOUND_MS = 12 * SECOND

const isStored = ({ cold }: ArchivingNode, text: string): boolean => [...cold.objects.values()].some((bytes) => bytes.includes(text))
const storedOf = (one: ArchivingNode, topic: string): number =>
  one.expected(SEGMENT, topic).filter(({ payload }) => isStored(one, payload)).length

async function packed(topics = ['plant/1', 'plant/2']): Promise<ArchivingNode> {
  const one = await ArchivingNode.start([PLANT])
  await one.write(SEGMENT, topics, 20)
  await one.pass(20 * SECOND)
  assert.equal(storedOf(one, 'plant/1'), 20)
  return one
}

async function erase(one: ArchivingNode, topic: string): Promise<void> {
  await one.during(one.engine.defaultTenant.topics.deleteTopic(topic))
  await one.pass(BOUND_MS)
}

test('deleted topics leave shared packs, and a backup from before still reads the others', async () => {
  const one = await packed(['plant/1', 'plant/2', 'plant/3'])
  const backup = one.node.backup()
  for (const topic of ['plant/1', 'plant/3']) {
    await erase(one, topic)
    assert.equal(storedOf(one, topic), 0)
  }
  assert.deepEqual([one.archives.report()[0]?.records, one.archives.report()[0]?.packs], [20, one.cold.packs.length])
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT, 'plant/2'))
  assert.deepEqual(recordsOf(await one.during(one.engine.defaultTenant.fetch(SEGMENT, [0, 1, 2]))), [one.expected(SEGMENT)[1]])
  one.root.restoreAs('copy-ffffffffffff')
  await one.restart(backup)
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT, 'plant/2'))
})

test('each topic leaves at its own age beside one that never expires, and a restart repeats no work', async () => {
  const limited = [1, 2].map((at) => ({ ...PLANT, filter: `plant/${at}`, maxAge: at * 40 * SECOND }))
  const one = await ArchivingNode.start([...limited, PLANT])
  const topics = ['plant/1', 'plant/2', 'plant/3']
  const storedAfter = async (ms: number): Promise<readonly number[]> => {
    await one.pass(ms)
    return topics.map((topic) => storedOf(one, topic))
  }
  await one.write(SEGMENT, topics, 20)
  assert.deepEqual(await storedAfter(40 * SECOND), [20, 20, 20])
  assert.deepEqual(await storedAfter(BOUND_MS), [0, 20, 20])
  await one.restart()
  one.cold.reads = []
  await one.pass(BOUND_MS)
  assert.deepEqual(one.cold.reads, [])
  assert.deepEqual(await storedAfter(40 * SECOND - BOUND_MS), [0, 0, 20])
  assert.deepEqual(await one.read(SEGMENT, ['#']), one.expected(SEGMENT, 'plant/3'))
  one.setTopics([{ ...PLANT, filter: 'plant/3', maxAge: 40 * SECOND }, ...limited, PLANT])
  assert.deepEqual(await storedAfter(BOUND_MS), [0, 0, 0])
})

const ONE_HAS_LEFT = resolverOf([{ ...PLANT, filter: 'plant/2', maxAge: 9000 * SECOND }], { maxAge: 10 * SECOND }, [
  { name: 'cold', maxAge: 40 * SECOND },
])

test("a topic that has left an archive leaves its shared packs at the archive's age", async () => {
  const one = await packed(['plant/1', 'plant/2'])
  one.archives.setTopics(DEFAULT_TENANT, ONE_HAS_LEFT)
  await one.pass(40 * SECOND + BOUND_MS)
  assert.deepEqual([storedOf(one, 'plant/1'), storedOf(one, 'plant/2')], [0, 20])
})

test('in an upgraded installation, that spares the packs from before the migration', async () => {
  const one = await packed(['plant/1', 'plant/2'])
  one.wholePacksBeforeMs = one.node.clock.realtime()
  await one.write(SEGMENT, ['plant/1', 'plant/2'], 5)
  await one.pass(20 * SECOND)
  assert.equal(storedOf(one, 'plant/1'), 25)
  one.archives.setTopics(DEFAULT_TENANT, ONE_HAS_LEFT)
  await one.pass(40 * SECOND + BOUND_MS)
  assert.deepEqual([storedOf(one, 'plant/1'), storedOf(one, 'plant/2')], [20, 25])
})

test('a rewrite is not swept while it waits to be listed', async (context) => {
  const one = await packed()
  const put = one.cold.put.bind(one.cold)
  const answers: (() => void)[] = []
  const { mock } = context.mock.method(one.cold, 'put', async (name: string, parts: readonly Buffer[]) => {
    await put(name, parts)
    if (name.endsWith('.pack')) await new Promise<void>((resolve) => answers.push(resolve))
  })
  const { length } = one.cold.packs
  await erase(one, 'plant/1')
  await one.pass(500 * SECOND)
  assert.equal(one.cold.packs.length, length + 1)
  mock.restore()
  for (const answer of answers) answer()
  await one.pass(BOUND_MS)
  assert.deepEqual([storedOf(one, 'plant/1'), storedOf(one, 'plant/2')], [0, 20])
})

test('a missing pack is reported, does not stop the others, and is erased when it is back', async () => {
  const one = await packed()
  const [name = ''] = one.cold.packs
  const bytes = one.cold.objects.get(name) as Buffer
  one.cold.objects.delete(name)
  await erase(one, 'plant/1')
  assert.deepEqual([storedOf(one, 'plant/1'), one.archives.report()[0]?.damaged], [0, [name]])
  one.cold.objects.set(name, bytes)
  await one.pass(BOUND_MS)
  assert.deepEqual([storedOf(one, 'plant/1'), storedOf(one, 'plant/2')], [0, 20])
})

test('a trim inside a pack erases the records before it', async () => {
  const log = await ExternalLog.partition()
  await log.send(textsOf(0, 5))
  await log.settle()
  await log.node.during(log.node.engine.defaultTenant.partitions.trim(log.id, 3))
  await log.node.pass(BOUND_MS)
  assert.deepEqual([log.node.archives.report()[0]?.records, log.node.cold.packs.length, await log.read()], [2, 1, textsOf(3, 5)])
})

test('a fetch omits a deleted topic whose local records await the next retention round', async (context) => {
  context.mock.method(TopicRetention.prototype, 'removeTopic', async () => {})
  const one = await ArchivingNode.start([])
  await one.write(SEGMENT, ['plant/1', 'plant/2'], 1)
  await one.during(one.engine.defaultTenant.topics.deleteTopic('plant/1'))
  assert.deepEqual(recordsOf(await one.during(one.engine.defaultTenant.fetch(SEGMENT, [0, 1]))), one.expected(SEGMENT, 'plant/2'))
})

test('a full store loses the packs that need no rewrite, and the others once it takes writes', async () => {
  const one = await packed()
  await one.write(SEGMENT, ['plant/1'], 30)
  await one.pass(20 * SECOND)
  one.cold.putBytesMax = 0
  await erase(one, 'plant/1')
  assert.equal(storedOf(one, 'plant/1'), 20)
  one.cold.putBytesMax = Number.POSITIVE_INFINITY
  await one.pass(BOUND_MS)
  assert.deepEqual([storedOf(one, 'plant/1'), storedOf(one, 'plant/2')], [0, 20])
})
