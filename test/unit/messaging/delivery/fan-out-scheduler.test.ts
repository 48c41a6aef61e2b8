// SPDX-License-Identifier: Apache-2.0
// A large fan-out yields to the event loop, and subscribers notice nothing but a delay.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { Backpressure } from '../../../../src/broker/network/backpressure.ts'
import { Consumer, type ConsumerSink } from '../../../../src/messaging/consumer/consumer.ts'
import { Delivery } from '../../../../src/messaging/delivery/delivery.ts'
import { FanOutScheduler } from '../../../../src/messaging/delivery/fan-out-scheduler.ts'
import { type Subscriber, SubscriptionTable, type Target } from '../../../../src/messaging/delivery/subscription-table.ts'
import { LagTracker } from '../../../../src/messaging/producer/lag-tracker.ts'
import { HandClock } from '../../hand-clock.ts'
import { batchOf, DURABLE, FakeShardStore, IN_MEMORY, payloadOf, settled } from '../shard-store-fake.ts'

const WIDTH = 3
/** The publisher id in batches from `batchOf`. */
const PUBLISHER = 7

function setUp(manySubscribers = 10, waitingBytesMax = Number.POSITIVE_INFINITY) {
  const clock = new HandClock()
  const store = new FakeShardStore()
  const table = new SubscriptionTable()
  const lagTracker = new LagTracker(false)
  let writes = 0
  const late = new FanOutScheduler(
    clock,
    () => WIDTH,
    () => void writes++,
    lagTracker,
    waitingBytesMax,
  )
  store.attach(new Delivery(table, late, clock))
  const join = (uid: number, filter: string): Listener => {
    const listener = new Listener(uid)
    table.add(listener, { filter, qos: 1, noLocal: false, retainAsPublished: false, identifier: 0, since: [] })
    return listener
  }
  const listeners = Array.from({ length: manySubscribers }, (_, at) => join(at + 1, 'crowd'))
  const endTurns = (): void => {
    while (clock.endTurn()) {
      // Drain the queue.
    }
  }
  return { clock, store, table, late, lagTracker, join, listeners, endTurns, writes: () => writes }
}

class Listener implements Subscriber {
  readonly uid: number
  readonly received: string[] = []

  constructor(uid: number) {
    this.uid = uid
  }

  deliver(_target: Target, _log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    this.received.push(payloadOf(batch, cursor))
  }
}

/** A subscriber that, like a session, reads from the log the messages it had no capacity for. */
class Reader extends Listener implements ConsumerSink {
  readonly storesQos0 = false
  readonly credit = 100
  readonly consumer: Consumer
  readonly #late: FanOutScheduler
  capacity = Number.POSITIVE_INFINITY

  constructor(uid: number, store: FakeShardStore, late: FanOutScheduler) {
    super(uid)
    this.#late = late
    this.consumer = new Consumer(store, this)
  }

  override deliver(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    this.consumer.live(target, log, batch, cursor)
  }

  filters = (): readonly string[] => ['crowd']
  queuedFrom = (log: LogId) => this.#late.positionIn(log, this)
  creditBytes = (): number => 1000
  targetFor = (): Target => ({ qos: 1, retainAsPublished: false, identifiers: [], subscriber: this, own: undefined })
  missed = (): void => assert.fail('nothing is missed')
  failed = (error: unknown): void => assert.fail(String(error))

  offer(_target: Target, _log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    if (this.capacity-- <= 0) return false
    this.received.push(payloadOf(batch, cursor))
    return true
  }
}

const receivedBy = (listeners: readonly Listener[], count: number): number =>
  listeners.filter(({ received }) => received.length === count).length

test('a burst to many subscribers yields after a few of them, and each receives the whole burst at once', () => {
  const { clock, store, listeners, endTurns, writes } = setUp()
  store.store(IN_MEMORY, batchOf('crowd', ['a', 'b'], 0))
  store.store(IN_MEMORY, batchOf('crowd', ['c'], 0))
  assert.equal(receivedBy(listeners, 0), 10)
  clock.endTurn()
  assert.equal(receivedBy(listeners, 3), WIDTH)
  assert.equal(receivedBy(listeners, 0), 10 - WIDTH)
  assert.ok(writes() > 0, 'what was delivered is written in the same turn')
  endTurns()
  for (const { received } of listeners) assert.deepEqual(received, ['a', 'b', 'c'])
})

/**
 * Sets up subscribers whose deliveries take `eachMs`. `turn` spends `othersMs` on other work, and returns how many subscribers the next
 * turn serves.
 */
function setUpTimed(eachMs: number) {
  const clock = new HandClock()
  const store = new FakeShardStore()
  const table = new SubscriptionTable()
  const late = new FanOutScheduler(
    clock,
    () => 256,
    () => undefined,
  )
  store.attach(new Delivery(table, late, clock))
  const deliver = (): void => clock.pass(eachMs)
  for (let uid = 1; uid <= 5000; uid++)
    table.add({ uid, deliver }, { filter: 'crowd', qos: 0, noLocal: false, retainAsPublished: false, identifier: 0, since: [] })
  store.store(IN_MEMORY, batchOf('crowd', ['a'], 0))
  return (othersMs: number): number => {
    const before = late.size
    clock.pass(othersMs)
    clock.endTurn()
    return before - late.size
  }
}

test('a turn ends after a single slow subscriber', () => {
  const turn = setUpTimed(2)
  assert.deepEqual([turn(0), turn(0), turn(0)], [1, 1, 1])
})

test('one long event-loop stall does not lengthen the next turn, but sustained other work does', () => {
  const turn = setUpTimed(0.25)
  turn(0)
  assert.deepEqual([turn(0), turn(40)], [2, 2])
  const served = Array.from({ length: 150 }, () => turn(4))
  assert.equal(served.at(-1), 16)
})

test('a burst too long for one pass reaches every subscriber once and in order, however they are grouped', () => {
  const { store, listeners, endTurns } = setUp()
  const burst = Array.from({ length: 3900 }, (_, at) => String(at))
  for (let at = 0; at < burst.length; at += 1300) store.store(IN_MEMORY, batchOf('crowd', burst.slice(at, at + 1300), 0))
  endTurns()
  for (const { received } of listeners) assert.deepEqual(received, burst)
})

test('a single subscriber receives any number of messages immediately, since that costs less than parsing them', () => {
  const { store, join, late } = setUp()
  const only = join(99, 'single')
  const payloads = Array.from({ length: 10_000 }, () => '')
  for (let sent = 0; sent < 100_000; sent += payloads.length) store.store(IN_MEMORY, batchOf('single', payloads, 0))
  assert.deepEqual([only.received.length, late.size], [100_000, 0])
})

test('a large message is spread over turns even at a fan-out where a small one is delivered immediately', () => {
  const { store, listeners, endTurns } = setUp(WIDTH)
  const counts = (): readonly number[] => listeners.map(({ received }) => received.length)
  store.store(IN_MEMORY, batchOf('crowd', ['small'], 0))
  assert.deepEqual(counts(), [1, 1, 1])
  store.store(IN_MEMORY, batchOf('crowd', ['x'.repeat(10_000_000)], 0))
  assert.deepEqual(counts(), [1, 1, 1])
  endTurns()
  assert.deepEqual(counts(), [2, 2, 2])
})

test('only a publisher that outpaces the fan-out gets backpressure, and every message arrives', () => {
  const bytesMax = 2000
  const { clock, store, late, listeners, endTurns } = setUp(100, bytesMax)
  const backpressure = new Backpressure(clock, () => 0, late)
  const sent: string[] = []
  let isHeld = false
  const resumeReading = (): void => {
    isHeld = false
  }
  let pauses = 0
  while (sent.length < 500) {
    for (let chunk = 0; chunk < 10 && !isHeld; chunk++) {
      const payload = String(sent.length)
      const batch = batchOf('crowd', [payload], 0)
      store.store(IN_MEMORY, batch)
      sent.push(payload)
      assert.ok(late.queuedBytes <= bytesMax + batch.bytes.length, 'one batch more than the bound at most')
      assert.equal(backpressure.holds(PUBLISHER + 1), false)
      if (!backpressure.holds(PUBLISHER)) continue
      isHeld = true
      pauses++
      backpressure.wait({ publisher: PUBLISHER, relieved: true, resumeReading })
    }
    clock.endTurn()
    clock.pass(5)
  }
  assert.ok(pauses > 1)
  endTurns()
  for (const { received } of listeners) assert.deepEqual(received, sent)
  assert.equal(backpressure.holds(PUBLISHER), false)
})

test('subscribers of other topics are served immediately during a burst', () => {
  const { store, join, listeners, endTurns } = setUp()
  const bystander = join(99, 'other')
  store.store(IN_MEMORY, batchOf('crowd', ['a'], 0))
  store.store(IN_MEMORY, batchOf('other', ['b'], 0))
  assert.deepEqual(bystander.received, ['b'])
  endTurns()
  assert.equal(receivedBy(listeners, 1), 10)
  assert.deepEqual(bystander.received, ['b'])
})

test('a deferred subscriber receives later messages of other topics and logs in commit order', () => {
  const { store, table, listeners, endTurns } = setUp()
  const [first] = listeners as [Listener]
  table.add(first, { filter: 'other', qos: 1, noLocal: false, retainAsPublished: false, identifier: 0, since: [] })
  store.store(DURABLE, batchOf('crowd', ['a']))
  store.store(IN_MEMORY, batchOf('other', ['b'], 0))
  store.store(DURABLE, batchOf('crowd', ['c']))
  endTurns()
  assert.deepEqual(first.received, ['a', 'b', 'c'])
})

test('a subscriber that joins mid-burst gets only later messages, and one that is drained first gets all earlier ones', () => {
  const { store, join, late, listeners, endTurns } = setUp()
  store.store(IN_MEMORY, batchOf('crowd', ['a'], 0))
  const newcomer = join(99, 'crowd')
  const last = listeners.at(-1) as Listener
  late.drain(last)
  assert.deepEqual(last.received, ['a'])
  store.store(IN_MEMORY, batchOf('crowd', ['b'], 0))
  endTurns()
  assert.deepEqual(newcomer.received, ['b'])
  assert.deepEqual(last.received, ['a', 'b'])
})

test('a subscriber that leaves mid-burst receives nothing more, and knows where its backlog starts', () => {
  const { clock, store, table, late, endTurns } = setUp(WIDTH)
  const readers = [1, 2].map((uid) => new Reader(uid, store, late)) as [Reader, Reader]
  for (const reader of readers)
    table.add(reader, { filter: 'crowd', qos: 1, noLocal: false, retainAsPublished: false, identifier: 0, since: [] })
  for (const { consumer } of readers) consumer.track(DURABLE)
  store.store(DURABLE, batchOf('crowd', ['a', 'b']))
  endTurns()
  store.store(DURABLE, batchOf('crowd', ['c', 'd']))
  clock.endTurn()
  store.store(DURABLE, batchOf('crowd', ['e']))
  for (const reader of readers) {
    reader.consumer.close()
    late.leave(reader)
  }
  store.store(DURABLE, batchOf('crowd', ['f']))
  endTurns()
  for (const { received, consumer } of readers) {
    assert.deepEqual(received, ['a', 'b'])
    assert.deepEqual(consumer.positions(), [{ log: DURABLE, next: 2 }])
  }
})

test('records that a subscriber has already read from the log are not delivered live again', async () => {
  const { store, table, late, endTurns } = setUp(WIDTH)
  const reader = new Reader(1, store, late)
  table.add(reader, { filter: 'crowd', qos: 1, noLocal: false, retainAsPublished: false, identifier: 0, since: [] })
  reader.capacity = 0
  store.store(DURABLE, batchOf('crowd', ['a']))
  endTurns()
  store.store(DURABLE, batchOf('crowd', ['b', 'c']))
  reader.capacity = 10
  reader.consumer.resume()
  await settled()
  assert.deepEqual(reader.received, ['a', 'b', 'c'])
  endTurns()
  store.store(DURABLE, batchOf('crowd', ['d']))
  endTurns()
  assert.deepEqual(reader.received, ['a', 'b', 'c', 'd'])
})

test('QoS 0 messages follow through the stored log until a fan-out has shown who falls behind (Q18)', () => {
  const { store, lagTracker, endTurns } = setUp()
  for (const payload of ['a', 'b']) store.store(DURABLE, batchOf('crowd', [payload]))
  store.store(IN_MEMORY, batchOf('crowd', ['c'], 0))
  assert.deepEqual([lagTracker.mayBeOvertaken(DURABLE, false), lagTracker.mayBeOvertaken(IN_MEMORY, false)], [true, false])
  endTurns()
  assert.equal(lagTracker.any, false)
})
