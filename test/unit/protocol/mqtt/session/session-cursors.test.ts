// SPDX-License-Identifier: Apache-2.0
// D5: what a session's cursor save contains, and where the session resumes in logs created while it was offline.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cursor, Subscription } from '#contract/record/session'
import { Consumer, type ConsumerSink } from '../../../../../src/messaging/consumer/consumer.ts'
import { durableLogsOf } from '../../../../../src/messaging/directory/durable-logs.ts'
import { MatchingLogs } from '../../../../../src/messaging/directory/matching-logs.ts'
import { SessionCursors } from '../../../../../src/protocol/mqtt/session/session-cursors.ts'
import { OutboundWindow } from '../../../../../src/protocol/mqtt/window/outbound-window.ts'
import { batchOf, DURABLE, FakeShardStore, IN_MEMORY } from '../../../messaging/shard-store-fake.ts'

function setUp() {
  const store = new FakeShardStore()
  const restored: string[] = []
  const followed = [DURABLE, IN_MEMORY]
  const outbound = new OutboundWindow(10)
  const cursors = new SessionCursors({
    context: { store },
    resumableLogs: durableLogsOf(store),
    persistent: true,
    consumer: {
      positions: () => followed.map((log) => ({ log, next: store.extent(log).end })),
      position: (log) => store.extent(log).end,
      seen: (log) => store.extent(log).end,
      track: (log) => void (followed.includes(log) || followed.push(log)),
      isTracking: (log) => followed.includes(log),
      restore: (log, next, seen) => void restored.push(`${log}: ${next}, ${seen}`),
    },
    outbound,
    shared: { stored: (entry) => entry },
    replays: { positionsIn: () => [] },
  })
  const saved = (): number[] => cursors.unsaved().cursors.map(({ log }) => log)
  return { store, cursors, outbound, restored, followed, saved }
}

const subscriptionTo = (filter: string, since: Subscription['since']): Subscription => ({
  filter,
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  identifier: 0,
  since,
})

const cursorOf = (log: number, next: number): Cursor => ({ log, next, seen: next, inFlight: [] })

test('a save includes logs whose cursor changed, and all logs with in-flight messages', () => {
  const { store, cursors, outbound, saved } = setUp()
  const [a, b, c] = ['a', 'b', 'c'].map((topic) => store.create(topic)) as [number, number, number]
  assert.deepEqual(saved(), [])
  cursors.mark(a)
  const packetId = outbound.push(b, 0, 1)
  assert.deepEqual(saved(), [a, b])
  const { mark } = cursors.unsaved()
  cursors.mark(c)
  assert.deepEqual(saved(), [a, c, b], 'a save in flight does not count as saved')
  cursors.saved(mark)
  assert.deepEqual(saved(), [c, b])
  outbound.finish(packetId)
  cursors.mark(b)
  assert.deepEqual(saved(), [c, b])
  cursors.saved(cursors.unsaved().mark)
  assert.deepEqual(saved(), [])
})

test('the saved send order is one consistent snapshot of all logs with in-flight messages', () => {
  const { store, cursors, outbound } = setUp()
  const own = store.create('a')
  const first = outbound.push(own, 0, 1)
  outbound.push(DURABLE, 0, 1)
  outbound.push(own, 1, 1)
  cursors.saved(cursors.unsaved().mark)
  outbound.finish(first)
  cursors.mark(own)
  const orders = cursors.unsaved().cursors.map(({ log, inFlight }) => [log, inFlight.map(({ order }) => order)])
  assert.deepEqual(orders, [
    [own, [1]],
    [DURABLE, [0]],
  ])
})

test('a disconnect saves the position in every shared durable log', () => {
  const { store, cursors, followed, saved } = setUp()
  followed.push(store.create('a'))
  cursors.close()
  assert.deepEqual(saved(), [DURABLE])
})

test('a delayed final save uses the positions at disconnect, so later messages stay in the backlog', () => {
  const store = new FakeShardStore()
  const consumer = new Consumer(store, {} as ConsumerSink)
  const owner = { context: { store }, resumableLogs: durableLogsOf(store), persistent: true, consumer, outbound: new OutboundWindow(10) }
  const cursors = new SessionCursors({ ...owner, shared: { stored: (entry) => entry }, replays: { positionsIn: () => [] } })
  consumer.track(DURABLE)
  const before = store.createStripe()
  store.store(before, batchOf('a', ['1']))
  cursors.close()
  consumer.close()
  const after = store.createStripe()
  for (const log of [DURABLE, before, after]) store.store(log, batchOf('a', ['2', '3']))
  cursors.mark(after)
  assert.deepEqual(
    cursors.unsaved().cursors.map(({ log, next }) => [log, next]),
    [
      [DURABLE, 0],
      [before, 1],
    ],
  )
})

test("a session resumes at its cursors, at its subscriptions' start positions, and at the start of newer logs", async () => {
  const { store, cursors, restored } = setUp()
  const known = store.create('a/known')
  const begun = store.create('a/begun')
  store.store(DURABLE, batchOf('x', ['1', '2', '3']))
  for (const log of [known, begun]) store.store(log, batchOf('a', ['1', '2', '3']))
  const later = store.create('a/later')
  const transient = store.create('a/fleeting', 'memory')
  const unmatched = store.create('b')
  for (const log of [later, transient, unmatched]) store.store(log, batchOf('a', ['1']))
  const since = [DURABLE, known, begun].map((log) => ({ log, position: 1 }))
  const concerned = new MatchingLogs(store)
  await concerned.register('a/+')
  const latest = store.create('a/latest')
  store.store(latest, batchOf('a', ['1']))
  cursors.restore([cursorOf(DURABLE, 2), cursorOf(known, 2), cursorOf(unmatched, 0)], [subscriptionTo('a/+', since)], concerned)
  assert.deepEqual(restored, [`${DURABLE}: 2, 2`, `${known}: 2, 2`, `${begun}: 1, 1`, `${later}: 0, 0`, `${latest}: 0, 0`])
})

test('of overlapping subscriptions the one that began first decides, and a cursor is never before all of them', async () => {
  const { store, cursors, restored } = setUp()
  const own = store.create('a')
  store.store(own, batchOf('a', ['1', '2', '3', '4']))
  const concerned = new MatchingLogs(store)
  await concerned.register('a')
  await concerned.register('+')
  const at = (position: number): Subscription['since'] => [{ log: own, position }]
  cursors.restore([cursorOf(own, 1)], [subscriptionTo('a', at(3)), subscriptionTo('+', at(2))], concerned)
  assert.deepEqual(restored.at(-1), `${own}: 2, 2`)
})

test('Q20: a removed log with unread records is read once more to report the loss, and then its cursor is saved', () => {
  const { store, cursors, restored, saved } = setUp()
  const [behind, read] = [store.create('a'), store.create('b')]
  for (const log of [behind, read]) {
    store.store(log, batchOf('t', ['1', '2', '3']))
    store.remove(log)
  }
  cursors.restore([cursorOf(behind, 1), cursorOf(read, 3)], [], new MatchingLogs(store))
  assert.deepEqual(restored, [`${behind}: 1, 1`])
  cursors.mark(behind)
  assert.deepEqual(saved(), [behind])
})

test('a dedicated log without a backlog is not read, and new records arrive live', async () => {
  const { store, cursors, restored } = setUp()
  const own = store.create('a')
  store.store(own, batchOf('a', ['1']))
  const concerned = new MatchingLogs(store)
  await concerned.register('a')
  cursors.restore([cursorOf(own, 1)], [subscriptionTo('a', [])], concerned)
  assert.deepEqual(restored, [`${DURABLE}: 0, 0`])
})
