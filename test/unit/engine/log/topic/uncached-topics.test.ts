// SPDX-License-Identifier: Apache-2.0
// An engine with many more topics than its cache holds.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { installLogSnapshot } from '../../../../../src/engine/log/replica/log-snapshot.ts'
import { decodeState, encodeState, keysOfKind, LogKeys } from '../../../../../src/engine/log/store/key-layout.ts'
import { StoredLog } from '../../../../../src/engine/log/store/stored-log.ts'
import { CrashKv } from '../../crash-kv.ts'
import { EngineNode, type NodeOptions, STORED_LOGS } from '../../engine-node.ts'
import { ModelKv } from '../../model-kv.ts'

const HOUR_MS = 3_600_000
const BATCH_TOPICS = 100
const OPEN_GATE = (): undefined => undefined

const nameOf = (at: number): string => `site/${Math.floor(at / BATCH_TOPICS)}/${at % BATCH_TOPICS}`

/** Topic number n has one record, at position n. */
async function filled(log: number, count: number, options: NodeOptions = {}): Promise<EngineNode> {
  const node = await EngineNode.start({ tailBytes: 0, ...options })
  for (let base = 0; base < count; base += BATCH_TOPICS) {
    await node.write(
      log,
      Array.from({ length: BATCH_TOPICS }, (_, at) => ({ topic: nameOf(base + at) })),
    )
    await node.flush()
  }
  return node
}

const positionsOf = async (node: EngineNode, log: number, filter: string): Promise<readonly number[]> =>
  (await node.readAll(log, [filter], 0, 1 << 20)).map(({ position }) => position)

const topicCountOf = (node: EngineNode): number => node.engine.storage().reduce((sum, { topics }) => sum + topics, 0)

for (const { storage, log } of STORED_LOGS) {
  test(`a restart of a ${storage} log reads few of its topics, and all can be read, listed and written`, async () => {
    const node = await (await filled(log, 1000)).restart()
    assert.ok(node.kv.pairsRead < 250, `${node.kv.pairsRead} pairs read`)
    assert.equal(await node.engine.defaultTenant.partitions.endOfMatching(log, 'site/2/+'), 300)
    await node.write(log, [{ topic: 'site/3/7' }])
    await node.flush()
    assert.equal(topicCountOf(node), 1000)
    assert.deepEqual(await positionsOf(node, log, 'site/3/7'), [307, 1000])
    assert.deepEqual(await positionsOf(node, log, '+/+/7'), [7, 107, 207, 307, 407, 507, 607, 707, 807, 907, 1000])
    const first = await node.engine.defaultTenant.topics.topicPage(undefined, 6, 'site/+/7')
    const second = await node.engine.defaultTenant.topics.topicPage(first.next, 6, 'site/+/7')
    assert.deepEqual(
      [...first.topics, ...second.topics].map(({ topic }) => topic),
      Array.from({ length: 10 }, (_, site) => `site/${site}/7`),
    )
  })

  test(`size limits hold in a ${storage} log with more topics than ledgers`, async () => {
    const topics = [{ filter: '#', maxAgeMs: 0, maxBytes: 2500 }]
    const node = await EngineNode.start({ tailBytes: 0, retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: HOUR_MS, topics } })
    for (let round = 0; round < 5; round++) {
      await node.write(
        log,
        ['a', 'b', 'c'].map((topic) => ({ topic, payload: 'x'.repeat(1000) })),
      )
      await node.flush()
      await node.clock.pass(HOUR_MS)
    }
    await node.flush()
    assert.deepEqual(await positionsOf(node, log, '#'), [9, 10, 11, 12, 13, 14])
  })
}

test('expired topics are removed although they are not cached, except one whose row is only stale', async () => {
  const node = await filled(0, 1200, { retention: { maxAgeMs: HOUR_MS, maxBytes: 0, intervalMs: 2 * HOUR_MS } })
  await node.clock.pass(1.5 * HOUR_MS)
  await node.write(0, [{ topic: 'site/3/7' }])
  await node.flush()
  await node.clock.pass(0.5 * HOUR_MS)
  await node.flush()
  assert.deepEqual([topicCountOf(node), node.kv.count(0, 't'), node.kv.count(0, 'x')], [1, 1, 1])
  assert.deepEqual(await positionsOf(await node.restart(), 0, 'site/3/+'), [1200])
})

test('data without an id index opens whole, whichever write of the migration a power loss interrupts', async () => {
  const kv = new CrashKv(OPEN_GATE)
  const node = await filled(0, 1100, { kv })
  const key = new LogKeys(0).state
  const value = encodeState({ ...decodeState((await kv.get(key)) as Buffer), topicCount: undefined })
  const index = await kv.scan({ ...keysOfKind(0, 'x'), limit: 2000 })
  await kv.write([...index.map((pair) => ({ key: pair.key, value: undefined })), { key, value }], { sync: true })
  const migrated = kv.killed(OPEN_GATE)
  await node.restart(migrated)
  assert.equal(migrated.unsyncedCount, 3)
  for (let kept = 0; kept <= migrated.unsyncedCount; kept++) {
    const next = await node.restart(migrated.crashed(kept, OPEN_GATE))
    assert.deepEqual([topicCountOf(next), (await positionsOf(next, 0, 'site/#')).length], [1100, 1100])
  }
})

test('a snapshot has the released format, without the id index, and the receiver builds its own', async () => {
  const node = await filled(0, 300)
  const snapshot = await node.engine.machines()[0]?.machine.snapshot?.(2)
  assert.ok(snapshot !== undefined)
  const kv = new ModelKv()
  const stored = new StoredLog(0, kv, false)
  await installLogSnapshot(kv, stored, snapshot.chunks)
  await snapshot.close()
  assert.deepEqual([(await kv.get(stored.keys.state))?.[0], kv.count(0, 'x')], [4, 0])
  assert.equal((await positionsOf(await node.restart(kv), 0, 'site/#')).length, 300)
})
