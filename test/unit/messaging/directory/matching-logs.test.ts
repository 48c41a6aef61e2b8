// SPDX-License-Identifier: Apache-2.0
// Which logs a subscription matches as logs are created and removed, and where it starts in each.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MatchingLogs, startPositionIn } from '../../../../src/messaging/directory/matching-logs.ts'
import { DURABLE, FakeShardStore, IN_MEMORY } from '../shard-store-fake.ts'

test('logs created after registration are included if their topic matches', async () => {
  const store = new FakeShardStore()
  const known = store.create('a/1')
  store.create('b/1')
  const concerned = new MatchingLogs(store)
  const positions = await concerned.register('a/+')
  assert.deepEqual(
    positions.map(({ log }) => log),
    [DURABLE, IN_MEMORY, known],
  )
  const later = store.create('a/2')
  store.create('b/2')
  const last = store.create('a/3')
  assert.deepEqual(concerned.of('a/+'), [DURABLE, IN_MEMORY, known, later, last])
})

test('a log created during registration is listed once', async () => {
  const store = new FakeShardStore()
  const concerned = new MatchingLogs(store)
  const created = store.create('a')
  await concerned.register('a')
  assert.deepEqual(concerned.of('a'), [DURABLE, IN_MEMORY, created])
})

test('a subscription starts at the end of existing logs, and at the first record of later ones', () => {
  const since = [1, 4, 9, 10, 200].map((log) => ({ log, position: log * 10 }))
  for (const { log, position } of since) assert.equal(startPositionIn(since, log), position)
  for (const log of [0, 2, 8, 11, 199, 201]) assert.equal(startPositionIn(since, log), 0)
  assert.equal(startPositionIn([], 3), 0)
})

test('filters share one list only if they match the same logs at the same positions', async () => {
  const store = new FakeShardStore()
  const concerned = new MatchingLogs(store)
  const first = await concerned.register('a/+')
  assert.equal(await concerned.register('b/+'), first)
  const own = store.create('c/1')
  assert.notEqual(await concerned.register('c/+'), first)
  assert.deepEqual(
    [concerned.of('b/+'), concerned.of('c/+')],
    [
      [DURABLE, IN_MEMORY],
      [DURABLE, IN_MEMORY, own],
    ],
  )
})
