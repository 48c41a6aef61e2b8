// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { Consumer, type ConsumerSink } from '../../../../src/messaging/consumer/consumer.ts'
import { Delivery } from '../../../../src/messaging/delivery/delivery.ts'
import { FanOutScheduler } from '../../../../src/messaging/delivery/fan-out-scheduler.ts'
import { type Subscriber, SubscriptionTable, type Target } from '../../../../src/messaging/delivery/subscription-table.ts'
import { HandClock } from '../../hand-clock.ts'
import { batchOf, DURABLE, FakeShardStore, payloadOf, settled } from '../shard-store-fake.ts'

/** Accepts records up to its capacity. */
class Receiver implements ConsumerSink, Subscriber {
  readonly uid = 1
  readonly consumer: Consumer
  readonly received: string[] = []
  readonly gaps: [number, number][] = []
  readonly removals: number[] = []
  storesQos0 = false
  since = 0
  capacity = Number.POSITIVE_INFINITY
  failure: unknown
  manyFilters: readonly string[] | undefined
  readonly #store: FakeShardStore
  readonly #filter: string

  constructor(store: FakeShardStore, filter: string) {
    this.#store = store
    this.#filter = filter
    this.consumer = new Consumer(store, this)
    const table = new SubscriptionTable()
    table.add(this, { filter, qos: 1, noLocal: false, retainAsPublished: false, identifier: 0, since: [] })
    const clock = new HandClock()
    const fanOut = new FanOutScheduler(
      clock,
      () => 1,
      () => undefined,
    )
    store.attach(new Delivery(table, fanOut, clock))
  }

  deliver(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    if (cursor.qos > 0) this.consumer.live(target, log, batch, cursor)
    else if (this.consumer.liveQos0(1, log, batch, cursor.position)) this.received.push(payloadOf(batch, cursor))
  }

  skipped(log: LogId, from: number): void {
    this.consumer.skipped(log, from)
  }

  filters(): readonly string[] {
    return this.manyFilters ?? [this.#filter]
  }

  targetFor(_topic: string, _log: LogId, position: number): Target | undefined {
    if (position < this.since) return undefined
    const claim = { qos: 1, retainAsPublished: false, identifiers: [] }
    return { ...claim, subscriber: this, own: claim }
  }

  offer(_target: Target, _log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    if (this.capacity === 0) return false
    this.capacity--
    this.received.push(payloadOf(batch, cursor))
    return true
  }

  creditBytes(): number {
    return 1000
  }

  get credit(): number {
    return this.capacity
  }

  missed(_log: LogId, from: number, to: number): void {
    this.gaps.push([from, to])
  }

  removed(count: number): void {
    this.removals.push(count)
  }

  failed(error: unknown): void {
    this.failure = error
  }

  get end(): number {
    return this.#store.extent(DURABLE).end
  }
}

test('D5 at the tail a consumer is fed from memory: nothing is read', async () => {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  store.store(DURABLE, batchOf('t', ['a', 'b']))
  store.store(DURABLE, batchOf('t', ['c']))
  await settled()
  assert.deepEqual(receiver.received, ['a', 'b', 'c'])
  assert.deepEqual(store.reads, [])
})

test('records installed by a snapshot are read from the log and delivered in order', async () => {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  store.store(DURABLE, batchOf('t', ['a']))
  store.storeWithoutDelivery(DURABLE, [batchOf('t', ['b', 'c']), batchOf('u', ['for nobody'])])
  store.store(DURABLE, batchOf('t', ['d']))
  await settled()
  assert.deepEqual(receiver.received, ['a', 'b', 'c', 'd'])
  assert.equal(store.reads[0]?.from, 1)
  store.store(DURABLE, batchOf('t', ['e']))
  assert.deepEqual(receiver.received, ['a', 'b', 'c', 'd', 'e'], 'live again')
})

test('Q20 a session is notified of records lost to topic retention once it has read past them', async () => {
  const store = new FakeShardStore()
  const read = store.read.bind(store)
  store.read = async (request) => ({ ...(await read(request)), removed: 3 })
  const receiver = new Receiver(store, 't')
  receiver.capacity = 1
  store.store(DURABLE, batchOf('t', ['a', 'b', 'c']))
  receiver.capacity = 1
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(receiver.removals, [])
  receiver.capacity = 10
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(receiver.received, ['a', 'b', 'c'])
  assert.deepEqual(receiver.removals, [3])
})

test('D5 a consumer under backpressure keeps its position, and later receives everything in order', async () => {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  receiver.capacity = 2
  store.store(DURABLE, batchOf('t', ['a', 'b', 'c', 'd']))
  store.store(DURABLE, batchOf('t', ['e']))
  assert.deepEqual(receiver.consumer.positions(), [{ log: DURABLE, next: 2 }])
  receiver.capacity = 2
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(receiver.received, ['a', 'b', 'c', 'd'])
  receiver.capacity = 10
  receiver.consumer.resume()
  await settled()
  store.store(DURABLE, batchOf('t', ['f']))
  assert.deepEqual(receiver.received, ['a', 'b', 'c', 'd', 'e', 'f'])
  assert.deepEqual(receiver.consumer.positions(), [{ log: DURABLE, next: receiver.end }])
})

test('records committed during a read are neither lost nor duplicated', async () => {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  receiver.capacity = 0
  store.store(DURABLE, batchOf('t', ['a']))
  let open = (): void => undefined
  store.readGate = new Promise((resolve) => {
    open = resolve
  })
  receiver.capacity = 10
  receiver.consumer.resume()
  store.store(DURABLE, batchOf('t', ['b']))
  open()
  await settled()
  store.store(DURABLE, batchOf('t', ['c']))
  assert.deepEqual(receiver.received, ['a', 'b', 'c'])
})

test('a consumer that was offline resumes at its cursor, and skips records older than its subscription', async () => {
  const store = new FakeShardStore()
  store.store(DURABLE, batchOf('t', ['a', 'b', 'c', 'd']))
  const receiver = new Receiver(store, 't')
  receiver.since = 2
  store.readCount = 1
  receiver.consumer.restore(DURABLE, 1, 1)
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(receiver.received, ['c', 'd'])
})

test('QoS 0 messages are delivered from the backlog only if stored, once and in order', async () => {
  for (const stored of [false, true]) {
    const store = new FakeShardStore()
    store.store(DURABLE, batchOf('t', ['seen'], 0))
    store.store(DURABLE, batchOf('t', ['away'], 0))
    const receiver = new Receiver(store, 't')
    receiver.storesQos0 = stored
    receiver.consumer.restore(DURABLE, 0, 1)
    receiver.consumer.resume()
    store.store(DURABLE, batchOf('t', ['now'], 0))
    await settled()
    assert.deepEqual(receiver.received, stored ? ['away', 'now'] : ['now'])
  }
})

test("live QoS 0 messages do not overtake a blocked consumer's backlog, and are read with it", async () => {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  receiver.capacity = 1
  store.store(DURABLE, batchOf('t', ['a', 'b']))
  store.store(DURABLE, batchOf('t', ['c'], 0))
  store.store(DURABLE, batchOf('t', ['d']))
  assert.deepEqual(receiver.received, ['a'])
  receiver.capacity = 10
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(receiver.received, ['a', 'b', 'c', 'd'])
})

test('a closed consumer is offered nothing, not even by a read in flight', async () => {
  const store = new FakeShardStore()
  store.store(DURABLE, batchOf('t', ['a']))
  const receiver = new Receiver(store, 't')
  receiver.consumer.restore(DURABLE, 0, 0)
  receiver.consumer.resume()
  receiver.consumer.close()
  store.store(DURABLE, batchOf('t', ['b']))
  await settled()
  assert.deepEqual(receiver.received, [])
  assert.deepEqual(receiver.consumer.positions(), [{ log: DURABLE, next: 0 }])
})

test('Q20 unread records removed by retention are reported', async () => {
  const store = new FakeShardStore()
  store.store(DURABLE, batchOf('t', ['a', 'b', 'c']))
  const receiver = new Receiver(store, 't')
  const read = store.read.bind(store)
  store.read = async (request) => ({ ...(await read({ ...request, from: 2 })), from: 2 })
  receiver.consumer.restore(DURABLE, 0, 0)
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(receiver.gaps, [[0, 2]])
  assert.deepEqual(receiver.received, ['c'])
})

test('a failed read ends the session instead of stalling it', async () => {
  const store = new FakeShardStore()
  store.store(DURABLE, batchOf('t', ['a']))
  const receiver = new Receiver(store, 't')
  const broken = new Error('the log cannot be read')
  store.read = () => Promise.reject(broken)
  receiver.consumer.restore(DURABLE, 0, 0)
  receiver.consumer.resume()
  await settled()
  assert.equal(receiver.failure, broken)
})

test('D5 a log created while a consumer is at the tail is followed from its first record', async () => {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  const own = store.create('t')
  store.store(own, batchOf('t', ['a']))
  receiver.capacity = 0
  store.store(own, batchOf('t', ['b']))
  assert.deepEqual(receiver.consumer.positions(), [{ log: own, next: 1 }])
  receiver.capacity = 10
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(receiver.received, ['a', 'b'])
})

test('many lagging logs are read a few at a time, and none is starved', async () => {
  const store = new FakeShardStore()
  const logs = Array.from({ length: 100 }, () => store.create('t'))
  for (const log of logs) store.store(log, batchOf('t', [`first of ${log}`, `second of ${log}`]))
  const receiver = new Receiver(store, 't')
  for (const log of logs) receiver.consumer.restore(log, 0, 0)
  let open = (): void => undefined
  store.readGate = new Promise((resolve) => {
    open = resolve
  })
  receiver.capacity = 1
  receiver.consumer.resume()
  assert.ok(store.reads.length < 20, `${store.reads.length} reads at once`)
  open()
  await settled()
  const before = store.reads.length
  receiver.capacity = 1
  receiver.consumer.resume()
  await settled()
  const next = store.reads[before]?.log
  assert.ok(
    store.reads.slice(0, before).every(({ log }) => log !== next),
    'one that was not read yet comes first',
  )
  receiver.capacity = 1000
  receiver.consumer.resume()
  await settled()
  assert.equal(new Set(receiver.received).size, 200)
  assert.equal(receiver.received.length, 200)
})

test('logs without new records are not read', async () => {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  for (let count = 0; count < 5000; count++) receiver.consumer.restore(store.create('t'), 0, 0)
  receiver.consumer.resume()
  await settled()
  assert.deepEqual(store.reads, [])
})

/** A consumer with a thousand filters and a backlog of 300 records in batches of seven. */
function behindWithManyFilters() {
  const store = new FakeShardStore()
  const receiver = new Receiver(store, 't')
  receiver.manyFilters = ['t', ...Array.from({ length: 1000 }, (_, at) => `other/${at}`)]
  receiver.capacity = 0
  const payloads = Array.from({ length: 300 }, (_, at) => String(at))
  for (let at = 0; at < payloads.length; at += 7) store.store(DURABLE, batchOf('t', payloads.slice(at, at + 7)))
  const take = async (count: number): Promise<void> => {
    receiver.capacity = count
    receiver.consumer.resume()
    await settled()
  }
  return { store, receiver, payloads, take }
}

test('a consumer with many filters does not re-read whenever it gains a little capacity', async () => {
  const { store, receiver, payloads, take } = behindWithManyFilters()
  const read = store.read.bind(store)
  // One page holds the whole backlog.
  store.read = async (request) => {
    const page = await read(request)
    const rest = page.atEnd ? undefined : await store.read({ ...request, from: page.next })
    return rest === undefined ? page : { ...rest, from: page.from, batches: [...page.batches, ...rest.batches] }
  }
  await take(10)
  const reads = store.reads.length
  assert.ok(store.reads.every(({ bytesMax, recordsMax }) => bytesMax > 60_000 && recordsMax === undefined))
  store.store(DURABLE, batchOf('t', ['later']))
  while (receiver.received.length < 290) await take(10)
  assert.equal(store.reads.length, reads)
  assert.deepEqual(receiver.consumer.positions(), [{ log: DURABLE, next: 290 }])
  await take(100)
  assert.deepEqual(receiver.received, [...payloads, 'later'])
})

test('a cached page is discarded when the filters change', async () => {
  const { store, receiver, take } = behindWithManyFilters()
  await take(3)
  receiver.manyFilters = [...(receiver.manyFilters ?? []), 'one/more']
  await take(1)
  assert.deepEqual(store.reads.at(-1)?.filters, receiver.manyFilters)
  assert.equal(store.reads.at(-1)?.from, 3)
  assert.deepEqual(receiver.received, ['0', '1', '2', '3'])
})

test('D-2012 a live cursor stops where delivery waits for external payloads', () => {
  const store = new FakeShardStore()
  const { consumer } = new Receiver(store, 't')
  store.store(DURABLE, batchOf('t', ['a']))
  store.extent = () => ({ first: 0, end: 3, liveEnd: 1 })
  consumer.close()
  assert.deepEqual(consumer.positions(), [{ log: DURABLE, next: 1 }])
})

test('logs that cannot be read take turns with the others', async () => {
  const store = new FakeShardStore()
  const stalled = Array.from({ length: 20 }, (_, at) => store.create(`stalled/${at}`))
  for (const log of [...stalled, DURABLE]) store.store(log, batchOf('t', [`of ${log}`]))
  const read = store.read.bind(store)
  store.read = ({ from, ...request }) =>
    request.log === DURABLE ? read({ ...request, from }) : settled().then(() => ({ batches: [], next: from, atEnd: false, from }))
  const { consumer, received } = new Receiver(store, 't')
  for (const log of [...stalled, DURABLE]) consumer.restore(log, 0, 0)
  consumer.resume()
  for (let turn = 0; turn < 5; turn++) await settled()
  consumer.close()
  assert.deepEqual(received, [`of ${DURABLE}`])
})

test('D-2012 a resumed session gets no QoS 0 message that waited since before it resumed, because another node may have sent it', () => {
  const store = new FakeShardStore()
  const { consumer } = new Receiver(store, 't')
  store.extent = () => ({ first: 0, end: 3, liveEnd: 1 })
  consumer.restore(DURABLE, 3, 3)
  const batch = batchOf('t', ['x'])
  assert.deepEqual([consumer.liveQos0(0, DURABLE, batch, 2), consumer.liveQos0(0, DURABLE, batch, 3)], [false, true])
})

test('a subscription that begins during a read gets the records committed after it', async () => {
  const store = new FakeShardStore()
  store.readCount = 100
  store.store(DURABLE, batchOf('t', ['a']))
  const receiver = new Receiver(store, 't')
  let open = (): void => undefined
  store.readGate = new Promise((resolve) => {
    open = resolve
  })
  receiver.consumer.restore(DURABLE, 0, 0)
  receiver.consumer.resume()
  receiver.manyFilters = ['t', 'u']
  store.store(DURABLE, batchOf('u', ['b']))
  store.store(DURABLE, batchOf('t', ['c']))
  open()
  await settled()
  assert.deepEqual(receiver.received, ['a', 'b', 'c'])
})
