// SPDX-License-Identifier: Apache-2.0
// Low disk space: what is deleted first, what is kept, and who is notified.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RetentionHoldSink } from '#contract/client/retention-holds'
import { batchOf, EngineNode, STORED_LOGS, settled } from '../engine-node.ts'

const SIZE = 1 << 20
const SEGMENT = 2

/** A disk of 1 MiB. */
class SmallDisk {
  freeBytes = SIZE

  readonly room = {
    disk: { space: async () => ({ freeBytes: this.freeBytes, sizeBytes: SIZE }) },
    freeMinBytes: Number.POSITIVE_INFINITY,
    queueBytesMax: 0,
    reclaimLog: async () => {},
  }
}

async function short(node: EngineNode): Promise<void> {
  for (let times = 0; times < 3; times++) {
    await node.clock.pass(1_000)
    for (let turn = 0; turn < 50; turn++) await settled()
  }
}

async function filled(disk: SmallDisk, claims: (sink: RetentionHoldSink) => void, count = 20): Promise<EngineNode> {
  const node = await EngineNode.start({ tailBytes: 0, diskSpace: disk.room })
  node.engine.defaultTenant.setHoldSource(async (sink) => claims(sink))
  for (let at = 0; at < count; at++) {
    await node.write(SEGMENT, [
      { topic: 'read', payload: 'r'.repeat(1000) },
      { topic: 'owed', payload: `${at}` },
    ])
    await node.flush()
  }
  return node
}

test("fully consumed records are deleted with their files, while a session's small backlog stays, also after a restart", async () => {
  const disk = new SmallDisk()
  const node = await filled(disk, (sink) => sink.offline('owed', new Map([[SEGMENT, 9]])))
  disk.freeBytes = SIZE / 5
  await short(node)
  assert.ok(node.group(SEGMENT).compactedTo > 15, 'the files have gone')
  const left = async (of: EngineNode) => (await of.readAll(SEGMENT, ['#'])).map(({ topic, payload }) => `${topic} ${payload}`)
  const owed = Array.from({ length: 16 }, (_, at) => `owed ${at + 4}`)
  assert.deepEqual(await left(node), owed)
  const { from } = await node.engine.defaultTenant.read({ log: SEGMENT, from: 1, filters: ['owed'], bytesMax: 100 })
  assert.equal(from, 1, 'nobody is told that something is missing')
  const again = await node.restart()
  assert.deepEqual(await left(again), owed)
  assert.equal((await again.engine.defaultTenant.read({ log: SEGMENT, from: 1, filters: ['owed'], bytesMax: 100 })).from, 1)
})

test('where half the messages are unread, the consumed ones are deleted before any unread one', async () => {
  const disk = new SmallDisk()
  const node = await filled(disk, (sink) => sink.offline('half', new Map()), 0)
  for (let at = 0; at < 20; at++) {
    await node.write(SEGMENT, [
      { topic: 'read', payload: 'r'.repeat(1000) },
      { topic: 'half', payload: 'h'.repeat(900) },
    ])
    await node.flush()
  }
  disk.freeBytes = SIZE / 5
  await short(node)
  assert.deepEqual([(await node.readAll(SEGMENT, ['half'])).length, (await node.readAll(SEGMENT, ['read'])).length], [20, 0])
  assert.deepEqual(node.engine.warnings(), [])
})

test('appends wait in order while the disk is full, and resume when space is free', async () => {
  const disk = new SmallDisk()
  const node = await EngineNode.start({ tailBytes: 0, diskSpace: disk.room })
  node.engine.defaultTenant.setHoldSource(async () => {})
  disk.freeBytes = 10
  await short(node)
  const answers = ['a', 'b'].map((topic) => node.append(SEGMENT, batchOf([{ topic }])))
  await node.group(SEGMENT).commit()
  assert.deepEqual(
    answers.map(({ outcome }) => outcome),
    [undefined, undefined],
  )
  disk.freeBytes = SIZE
  await short(node)
  await node.group(SEGMENT).commit()
  assert.deepEqual(
    answers.map(({ outcome }) => outcome),
    [0, 1].map((basePosition) => ({ kind: 'appended', basePosition })),
  )
})

test('unread messages stay when another program filled the disk, since deleting them would not help', async () => {
  const disk = new SmallDisk()
  const node = await filled(disk, (sink) => sink.offline('#', new Map()))
  disk.freeBytes = SIZE / 10
  await short(node)
  assert.equal((await node.readAll(SEGMENT, ['#'])).length, 40)
})

test('a session is told how many messages it has lost, not how many were removed', async () => {
  const disk = new SmallDisk()
  const node = await filled(disk, (sink) => sink.offline('#', new Map()), 100)
  disk.freeBytes = SIZE / 5
  await short(node)
  const { first } = node.engine.defaultTenant.extent(SEGMENT)
  assert.ok(first > 0, 'the oldest have gone')
  const read = (filter: string, from = 0) => node.engine.defaultTenant.read({ log: SEGMENT, from, filters: [filter], bytesMax: 100 })
  const { from, lost } = await read('owed')
  assert.deepEqual({ from, lost }, { from: first, lost: { records: first / 2, isExact: true } })
  assert.equal((await read('other')).from, 0, 'it has lost nothing')
})

test("readers' backlogs are queried less often when the query is slow", async () => {
  const disk = new SmallDisk()
  const node = await filled(disk, () => {})
  let asked = 0
  node.engine.defaultTenant.setHoldSource(async (sink) => {
    sink.owe({ kind: 'session', name: 'archive', release: [] }, '#', new Map())
    asked++
    node.clock.nowMs += 2_000
  })
  disk.freeBytes = SIZE / 10
  await short(node)
  asked = 0
  for (let times = 0; times < 10; times++) await short(node)
  assert.ok(asked >= 3 && asked <= 7, `${asked} queries in 30 checks`)
})

/** Unread records in 50 chunks of a log of type rocksdb, and a reader that can move on. */
async function withBacklog(node: EngineNode) {
  const { log } = STORED_LOGS.find(({ storage }) => storage === 'rocksdb') ?? assert.fail('there is such a log')
  const reader = { next: 0 }
  node.engine.defaultTenant.setHoldSource(async (sink) => sink.behind('owed', log, reader.next))
  for (let at = 0; at < 50; at++) {
    await node.write(log, [{ topic: 'owed', payload: 'o'.repeat(100) }])
    await node.flush()
  }
  const readsWhileIdle = async (): Promise<number> => {
    await short(node)
    const before = node.kv.pairsRead
    await short(node)
    return node.kv.pairsRead - before
  }
  return { reader, readsWhileIdle, left: async () => (await node.readAll(log, ['owed'])).length }
}

test('while space stays low, a backlog is scanned again only after its reader has moved', async () => {
  const disk = new SmallDisk()
  const { reader, readsWhileIdle, left } = await withBacklog(await EngineNode.start({ tailBytes: 0, diskSpace: disk.room }))
  disk.freeBytes = SIZE / 5
  const reads = await readsWhileIdle()
  assert.ok(reads < 50, `${reads} rows`)
  reader.next = 30
  await readsWhileIdle()
  assert.equal(await left(), 20)
})

test('owed records stay however low the disk is, and are relocated to free the history behind them', async () => {
  const disk = new SmallDisk()
  const reader = { kind: 'session', name: 'archive', release: [] } as const
  const node = await filled(disk, (sink) => sink.owe(reader, 'backlog', new Map()), 0)
  for (const topic of ['backlog', 'history'])
    for (let at = 0; at < (topic === 'backlog' ? 30 : 200); at++) {
      await node.write(SEGMENT, [{ topic, payload: 'p'.repeat(1000) }])
      await node.flush()
    }
  disk.freeBytes = SIZE / 7
  await short(node)
  const counts = await Promise.all(['backlog', 'history'].map(async (topic) => (await node.readAll(SEGMENT, [topic])).length))
  assert.deepEqual([counts, node.engine.warnings()], [[30, 0], []])
  const { refused } = node.engine.diskPressure
  assert.deepEqual(refused, [])
  disk.freeBytes = SIZE / 8
  await short(node)
  await short(node)
  await short(node)
  assert.deepEqual(node.engine.diskPressure.refused, [{ tenant: 0, filter: 'backlog', isPartitioned: false }])
  assert.deepEqual(
    (await node.engine.defaultTenant.unreadBacklogs()).map(({ name, isRefusing }) => [name, isRefusing]),
    [['archive', true]],
  )
  assert.equal((await node.readAll(SEGMENT, ['backlog'])).length, 30)
})
