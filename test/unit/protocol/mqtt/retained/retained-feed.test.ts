// SPDX-License-Identifier: Apache-2.0
// The retained messages of a new subscription: all of them, in order, and read only when the client has capacity.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Clock } from '#base/port/clock'
import type { RetainedReader, RetainedValue } from '#contract/client/meta-client'
import type { Subscription } from '#contract/record/session'
import { FeedScheduler } from '../../../../../src/protocol/mqtt/retained/feed-scheduler.ts'
import { RetainedFeed } from '../../../../../src/protocol/mqtt/retained/retained-feed.ts'
import { TouchedTopics } from '../../../../../src/protocol/mqtt/retained/touched-topics.ts'

const EMPTY = Buffer.alloc(0)
/** A log that was created after the subscription had become live. */
const LATER = 1
const TOPICS = Array.from({ length: 5000 }, (_, at) => `t/${String(at).padStart(4, '0')}`)
const SUBSCRIPTION = { filter: '#', qos: 0 } as Subscription

const messageOf = (topic: string, log: number): RetainedValue => ({
  topic,
  qos: 0,
  expiryMs: 0,
  storedAtMs: 0,
  publisher: 0,
  headers: EMPTY,
  payload: EMPTY,
  log,
  position: 0,
})

/** A retained-message store whose reads the test completes. */
class View {
  readonly asked: (() => void)[] = []
  readers = 0
  pages = 0
  log = (_topic: string): number => 0

  async retainedReader(): Promise<RetainedReader> {
    this.readers++
    return async (after, count) => {
      this.pages++
      const from = after === undefined ? 0 : TOPICS.indexOf(after) + 1
      await new Promise<void>((resolve) => this.asked.push(resolve))
      const values = TOPICS.slice(from, from + count).map((topic) => messageOf(topic, this.log(topic)))
      return { values, isLast: from + count >= TOPICS.length }
    }
  }

  /** Completes the pending reads, and waits for the resulting work. */
  async answer(): Promise<void> {
    for (const reply of this.asked.splice(0)) reply()
    await settled()
  }
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** A client that accepts messages up to its capacity. */
class Client {
  readonly credit = 1000
  storesQos0 = false
  readonly got: string[] = []
  capacity = 0
  pauses = 0
  done = false

  offerRetained(_subscription: Subscription, { topic }: RetainedValue): boolean {
    if (this.capacity === 0) return false
    this.capacity--
    this.got.push(topic)
    return true
  }

  feedPaused(): void {
    this.pauses++
  }

  feedDone(): void {
    this.done = true
  }

  failed(error: unknown): void {
    throw error
  }
}

function feedOf(view: View, client: Client, turns: FeedScheduler): RetainedFeed {
  const clock = { realtime: () => 0 } as unknown as Clock
  const store = { retainedUpTo: async () => {} }
  const durableLogs = new Set([0, LATER])
  return new RetainedFeed({ store, meta: view, clock, turns, durableLogs }, client, SUBSCRIPTION, [{ log: 0, position: 1 }])
}

it('D10: a client that takes everything gets every topic once, in order', async () => {
  const view = new View()
  const client = new Client()
  client.capacity = Number.POSITIVE_INFINITY
  feedOf(view, client, new FeedScheduler()).resume()
  await settled()
  while (view.asked.length > 0) await view.answer()
  assert.ok(client.done)
  assert.deepEqual(client.got, TOPICS)
  assert.deepEqual([view.readers, view.pages], [1, Math.ceil(TOPICS.length / 512)], 'nothing is read behind the last page')
})

it('backpressure: no page is read while the client is blocked, and page boundaries lose or duplicate nothing', async () => {
  const view = new View()
  const client = new Client()
  const feed = feedOf(view, client, new FeedScheduler())
  while (!client.done) {
    client.capacity = 700
    const before = client.got.length
    feed.resume()
    await settled()
    while (view.asked.length > 0) await view.answer()
    const { pages } = view
    await settled()
    assert.equal(view.pages, pages)
    if (!client.done) assert.equal(client.got.length, before + 700)
  }
  assert.equal(client.pauses, Math.floor(TOPICS.length / 700))
  assert.deepEqual(client.got, TOPICS)
})

it('fairness: two feeds at a time read one page each, and all feeds complete', async () => {
  const view = new View()
  const turns = new FeedScheduler()
  const clients = Array.from({ length: 10 }, () => new Client())
  for (const client of clients) {
    client.capacity = Number.POSITIVE_INFINITY
    feedOf(view, client, turns).resume()
  }
  await settled()
  while (view.asked.length > 0) {
    assert.ok(view.asked.length <= 2)
    await view.answer()
    const counts = clients.map(({ got }) => got.length)
    assert.ok(Math.max(...counts) - Math.min(...counts) <= 512, 'nobody is a page behind another')
  }
  for (const { got } of clients) assert.deepEqual(got, TOPICS)
})

it('fairness: a feed that is closed while it waits passes its turn on', async () => {
  const view = new View()
  const turns = new FeedScheduler()
  const clients = Array.from({ length: 4 }, () => new Client())
  const feeds = clients.map((client) => {
    client.capacity = Number.POSITIVE_INFINITY
    const feed = feedOf(view, client, turns)
    feed.resume()
    return feed
  })
  await settled()
  for (const feed of feeds.slice(0, 3)) feed.close()
  while (view.asked.length > 0) await view.answer()
  assert.deepEqual(
    clients.map(({ got }) => got.length),
    [0, 0, 0, TOPICS.length],
  )
})

it('D10: a retained message in a log created after the subscription is delivered live only', async () => {
  const view = new View()
  view.log = (topic) => (topic === 't/0007' ? LATER : 0)
  const client = new Client()
  client.capacity = Number.POSITIVE_INFINITY
  feedOf(view, client, new FeedScheduler()).resume()
  await settled()
  while (view.asked.length > 0) await view.answer()
  assert.deepEqual(
    client.got,
    TOPICS.filter((topic) => topic !== 't/0007'),
  )
})

it("D10: a resumed feed skips retained messages that are in the session's backlog, and sends the rest", async () => {
  const subscription = { filter: '#', qos: 1, since: [{ log: 0, position: 5 }], retainedAfter: '' } as unknown as Subscription
  const values = [
    { topic: 'before', log: 0, position: 4, qos: 1 },
    { topic: 'away', log: 0, position: 5, qos: 1 },
    { topic: 'away/fleeting', log: 0, position: 6, qos: 0 },
    { topic: 'away/later', log: LATER, position: 0, qos: 2 },
  ].map((value) => ({ ...messageOf(value.topic, value.log), ...value }))
  for (const storesQos0 of [false, true]) {
    const client = new Client()
    client.capacity = Number.POSITIVE_INFINITY
    client.storesQos0 = storesQos0
    const meta = { retainedReader: async () => async () => ({ values, isLast: true }) }
    const clock = { realtime: () => 0 } as unknown as Clock
    const source = { store: { retainedUpTo: async () => {} }, meta, clock, turns: new FeedScheduler(), durableLogs: new Set([0, LATER]) }
    const ends = [0, LATER].map((log) => ({ log, position: 100 }))
    new RetainedFeed(source, client, subscription, ends).resume()
    await settled()
    assert.deepEqual(client.got, storesQos0 ? ['before'] : ['before', 'away/fleeting'])
  }
})

it('a topic delivered live is skipped by existing feeds, but not by later ones', async () => {
  const view = new View()
  const touched = new TouchedTopics()
  const clients = ['t/0001', 't/0002'].map((topic) => {
    const client = new Client()
    client.capacity = Number.POSITIVE_INFINITY
    const feed = feedOf(view, client, new FeedScheduler())
    feed.watch(touched)
    touched.touch(topic)
    feed.resume()
    return client
  })
  await settled()
  while (view.asked.length > 0) await view.answer()
  const missing = clients.map(({ got }) => TOPICS.filter((topic) => !got.includes(topic)))
  assert.deepEqual(missing, [['t/0001', 't/0002'], ['t/0002']])
})

it('the set of topics delivered live is bounded, and evicts the oldest', () => {
  const touched = new TouchedTopics()
  for (let at = 0; at < 200_000; at++) touched.touch(`t/${at}`)
  const remembered = [0, 200_000 - 65_536, 199_999].map((at) => touched.isTouchedAfter(`t/${at}`, 0))
  assert.deepEqual(remembered, [false, true, true])
})
