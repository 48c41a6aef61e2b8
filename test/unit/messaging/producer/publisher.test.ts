// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AppendOutcome } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { ShardRouter } from '#messaging'
import { Draft, type OutgoingMessage } from '../../../../src/messaging/producer/draft.ts'
import { LagTracker } from '../../../../src/messaging/producer/lag-tracker.ts'
import { Publisher } from '../../../../src/messaging/producer/publisher.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { DURABLE, FakeShardStore, IN_MEMORY, payloadOf } from '../shard-store-fake.ts'

const EMPTY = Buffer.alloc(0)

function setUp(laggards = new LagTracker(false)) {
  const store = new FakeShardStore()
  const turns: (() => void)[] = []
  const timers: (() => void)[] = []
  const clock = {
    monotonic: () => 0,
    realtime: () => 0,
    after: (_: number, fire: () => void) => {
      timers.push(fire)
      return { cancel: () => undefined }
    },
    endOfTurn: (fire: () => void) => void turns.push(fire),
    endOfJob: (fire: () => void) => void turns.push(fire),
  }
  const router = new ShardRouter(store, resolverOf([{ filter: 'own/#', model: 'independent' }]))
  const publisher = new Publisher(store, clock, () => router.invalidate(), undefined, laggards)
  const settled: string[] = []
  const publish = (text: string, options: Partial<OutgoingMessage> = {}, isAwaited = true): void => {
    const message = {
      topic: 't',
      qos: 1,
      retain: false,
      publisher: 1,
      expiryMs: 0,
      sequence: -1,
      headers: EMPTY,
      payload: Buffer.from(text),
      ...options,
    }
    const owner = { published: (_tag: number, { kind }: AppendOutcome) => settled.push(`${text} ${kind}`) }
    publisher.append(router.shard(message.topic), Draft.of(message), isAwaited ? owner : undefined, 0)
  }
  const endTurn = (): void => {
    for (const fire of turns.splice(0)) fire()
  }
  return { store, router, publisher, publish, endTurn, settled, laggards, timers }
}

function payloads(batch: RecordBatch): string[] {
  const cursor = new RecordCursor()
  cursor.reset(batch)
  const texts: string[] = []
  while (cursor.next()) texts.push(payloadOf(batch, cursor))
  return texts
}

const LINGER_ENDS: Record<string, readonly [end: (rig: ReturnType<typeof setUp>) => unknown, stored: string[]]> = {
  'its time is over': [({ timers }) => timers[0]?.(), ['a', 'b']],
  'a message needs an acknowledgement': [({ publish }) => publish('c'), ['a', 'b', 'c']],
  'a message is retained': [({ publish }) => publish('c', { qos: 0, retain: true }, false), ['a', 'b', 'c']],
  'the node stops': [({ publisher }) => publisher.stopLingering(), ['a', 'b']],
}

for (const [when, [end, stored]] of Object.entries(LINGER_ENDS))
  test(`a batch of stored QoS 0 messages stays open until ${when}`, () => {
    const rig = setUp()
    const appended = () => rig.store.appends.map(({ batch }) => payloads(batch))
    rig.publisher.qos0BatchMs = 1000
    rig.router.forceDurable('link', ['t'])
    for (const text of ['a', 'unstored', 'b']) {
      rig.publish(text, { qos: 0, topic: text === 'unstored' ? 'u' : 't' }, false)
      rig.endTurn()
    }
    assert.deepEqual(appended(), [['unstored']])
    end(rig)
    rig.endTurn()
    assert.deepEqual(appended(), [['unstored'], stored])
    rig.timers[0]?.()
    assert.equal(appended().length, 2)
  })

test('the messages of a turn are one batch for each log', () => {
  const { store, publish, endTurn } = setUp()
  publish('a')
  publish('b', { topic: 'u' })
  publish('c', { qos: 0, topic: 'v' })
  assert.equal(store.appends.length, 0)
  endTurn()
  assert.deepEqual(
    store.appends.map(({ log, batch }) => [log, payloads(batch)]),
    [
      [DURABLE, ['a', 'b']],
      [IN_MEMORY, ['c']],
    ],
  )
})

test("a message routed to its predecessor's log to keep their order gets its index in that log's batch", () => {
  const { store, router, publisher, publish, endTurn } = setUp()
  publish('a')
  const index = publisher.nextIndexOf(router.shard('t'), 0)
  publish('b', { qos: 0 })
  endTurn()
  assert.equal(store.appends.flatMap(({ batch }) => payloads(batch))[index], 'b')
})

test('D7 the next batch grows while appends are in flight, and is sent when one completes', () => {
  const { store, publish, endTurn, settled } = setUp()
  for (const text of ['a', 'b', 'c', 'd', 'e']) {
    publish(text)
    endTurn()
  }
  assert.equal(store.appends.length, 2)
  store.commit()
  assert.deepEqual(
    store.appends.map(({ batch }) => payloads(batch)),
    [['b'], ['c', 'd', 'e']],
  )
  store.commit()
  store.commit()
  assert.deepEqual(
    settled,
    ['a', 'b', 'c', 'd', 'e'].map((text) => `${text} appended`),
  )
})

test('Q1 every publisher learns the outcome, and only after the append completes', () => {
  const { store, publish, endTurn, settled, publisher } = setUp()
  publish('a')
  publish('b')
  endTurn()
  assert.deepEqual(settled, [])
  assert.ok(publisher.pendingBytes > 0)
  store.appends.shift()?.done({ kind: 'unknown' })
  assert.deepEqual(settled, ['a unknown', 'b unknown'])
  assert.equal(publisher.pendingBytes, 0)
})

test('messages queued behind a failed batch are rejected, so that publishers resend both in order', async () => {
  for (const outcome of [{ kind: 'rejected', reason: 'busy' }, { kind: 'unknown' }] as const) {
    const { store, publish, endTurn, settled } = setUp()
    for (const text of ['a', 'b', 'c']) {
      publish(text)
      endTurn()
    }
    for (const { done } of store.appends.splice(0)) done(outcome)
    await null
    assert.equal(store.appends.length, 0)
    assert.deepEqual(settled, [`a ${outcome.kind}`, `b ${outcome.kind}`, 'c rejected'])
    publish('later')
    endTurn()
    assert.equal(store.appends.length, 1)
  }
})

test('a stored message does not overtake earlier messages in the in-memory log', () => {
  for (const options of [{ qos: 0, retain: true }, { qos: 1 }, { qos: 2, sequence: 1 }]) {
    const { store, publish, endTurn } = setUp()
    publish('a', { qos: 0 })
    publish('b', options)
    // A batch of the durable log may leave before the turn ends.
    publish('x'.repeat(300_000), { qos: 1, topic: 'u' })
    endTurn()
    assert.deepEqual(
      store.appends.map(({ log }) => log),
      [IN_MEMORY, DURABLE],
    )
  }
})

test('a topic whose memory log has changed does not flush the empty batch of the new one', () => {
  const { store, router, publish, endTurn } = setUp()
  const publishUnstored = (topic: string): void => {
    publish('unstored', { qos: 0, topic })
    endTurn()
  }
  publishUnstored('t')
  publishUnstored('t')
  const other = store.create('', 'memory')
  store.logOf = (storage) => (storage === 'memory' ? other : DURABLE)
  router.invalidate()
  // The open batch of the new log now has the number of the topic's last batch in the former one.
  publishUnstored('u')
  publish('stored')
  endTurn()
  assert.deepEqual(
    store.appends.map(({ log }) => log),
    [IN_MEMORY, IN_MEMORY, other, DURABLE],
  )
})

test('a message at QoS 0 does not overtake one of its topic that is on its way into the durable log', () => {
  const { store, publish, endTurn } = setUp()
  const logOf = (text: string): number | undefined => store.appends.find(({ batch }) => payloads(batch).includes(text))?.log
  publish('on', { qos: 1 })
  endTurn()
  publish('off', { qos: 0 })
  publish('elsewhere', { qos: 0, topic: 'u' })
  endTurn()
  assert.equal(logOf('off'), DURABLE)
  assert.equal(logOf('elsewhere'), IN_MEMORY)
  store.commit()
  publish('on again', { qos: 0 })
  endTurn()
  assert.equal(logOf('on again'), DURABLE, '"off" is still on its way')
  while (store.appends.length > 0) store.commit()
  publish('off again', { qos: 0 })
  endTurn()
  assert.equal(logOf('off again'), IN_MEMORY)
})

test('while a client lags in a log, QoS 0 messages of topics stored there are appended to it too', () => {
  const { store, publish, endTurn, laggards } = setUp()
  const logOf = (text: string): number | undefined => store.appends.find(({ batch }) => payloads(batch).includes(text))?.log
  publish('stored', { qos: 1 })
  endTurn()
  store.commit()
  publish('passes', { qos: 0 })
  endTurn()
  assert.equal(logOf('passes'), IN_MEMORY)
  laggards.add(DURABLE)
  publish('waits', { qos: 0 })
  publish('elsewhere', { qos: 0, topic: 'u' })
  endTurn()
  assert.equal(logOf('waits'), DURABLE)
  assert.equal(logOf('elsewhere'), IN_MEMORY)
  laggards.remove(DURABLE)
  while (store.appends.length > 0) store.commit()
  publish('passes again', { qos: 0 })
  endTurn()
  assert.equal(logOf('passes again'), IN_MEMORY)
})

test('with clients on other nodes, a topic that has stored messages uses the same log for QoS 0', () => {
  const { store, publish, endTurn } = setUp(new LagTracker(true))
  const logOf = (text: string): number | undefined => store.appends.find(({ batch }) => payloads(batch).includes(text))?.log
  publish('before', { qos: 0 })
  endTurn()
  assert.equal(logOf('before'), IN_MEMORY)
  publish('stored', { qos: 1 })
  endTurn()
  while (store.appends.length > 0) store.commit()
  publish('after', { qos: 0 })
  publish('elsewhere', { qos: 0, topic: 'u' })
  endTurn()
  assert.equal(logOf('after'), DURABLE)
  assert.equal(logOf('elsewhere'), IN_MEMORY)
})

test("in a cluster a topic's batches are marked as following unstored messages until one is stored", () => {
  const { store, publish, endTurn } = setUp(new LagTracker(true))
  const send = (text: string, options: Partial<OutgoingMessage>, outcome: AppendOutcome = { kind: 'appended', basePosition: 0 }) => {
    publish(text, options)
    endTurn()
    const [append] = store.appends.splice(0)
    append?.done(outcome)
    return [append?.log, append?.batch.followsForwarded]
  }
  assert.deepEqual(send('never passed', { topic: 'u' }), [DURABLE, false])
  assert.deepEqual(send('passed', { qos: 0 }), [IN_MEMORY, false])
  assert.deepEqual(send('first', {}, { kind: 'unknown' }), [DURABLE, true])
  assert.deepEqual(send('in its place', { qos: 0 }), [DURABLE, true])
  assert.deepEqual(send('later', {}), [DURABLE, false])
})

const edge = (type: string, qos: number, publisher = 1) => ({ topic: `spBv1.0/plant/${type}/n${publisher}`, qos, publisher })

test("topics with an ordering key keep a publisher's order across QoS levels, and leave other publishers in memory", () => {
  const { store, publish, endTurn } = setUp()
  const commit = () => {
    endTurn()
    const appends = store.appends.splice(0)
    for (const { done } of appends) done({ kind: 'appended', basePosition: 0 })
    return appends.map(({ log, batch }) => `${log === DURABLE ? 'stored' : 'memory'} ${payloads(batch)}`)
  }
  publish('other')
  publish('a', edge('NBIRTH', 0))
  publish('b', edge('DBIRTH', 1))
  publish('c', edge('DDATA', 0))
  publish('neighbour', edge('DDATA', 0, 2))
  assert.deepEqual(commit(), ['memory a', 'stored other,b,c', 'memory neighbour'])
  publish('d', edge('NDATA', 0))
  assert.deepEqual(commit(), ['memory d'])
})

test('in a cluster a stored will message waits for the unstored messages of its ordering key, and the next session stays in memory', () => {
  const { store, publish, endTurn } = setUp(new LagTracker(true))
  publish('data', edge('NDATA', 0))
  publish('will', edge('NDEATH', 1))
  endTurn()
  publish('birth', { ...edge('NBIRTH', 0), publisher: 2 })
  endTurn()
  assert.deepEqual(
    store.appends.map(({ log, batch }) => [log, batch.followsForwarded]),
    [
      [IN_MEMORY, false],
      [DURABLE, true],
      [IN_MEMORY, false],
    ],
  )
})

test('Q18 messages after a retained message use the same log until it is stored, so none overtakes it', () => {
  const { store, publish, endTurn } = setUp()
  publish('retained', { qos: 0, retain: true })
  publish('after', { qos: 0 })
  publish('elsewhere', { qos: 0, topic: 'u' })
  endTurn()
  const logOf = (text: string): number | undefined => store.appends.find(({ batch }) => payloads(batch).includes(text))?.log
  assert.equal(logOf('after'), DURABLE)
  assert.equal(logOf('elsewhere'), IN_MEMORY)
  while (store.appends.length > 0) store.commit()
  publish('later', { qos: 0 })
  endTurn()
  assert.equal(logOf('later'), IN_MEMORY)
})

test('a large batch is sent before the end of the turn', () => {
  const { store, publish } = setUp()
  publish('x'.repeat(300_000))
  assert.equal(store.appends.length, 1)
})

test('D2 a topic with a log of its own is appended there, from its first message on', () => {
  const { store, publish, endTurn } = setUp()
  publish('a', { topic: 'own/1' })
  publish('b', { topic: 'own/2' })
  publish('c', { topic: 'own/1' })
  publish('d')
  endTurn()
  const [own1, own2] = store.logs().slice(2)
  assert.deepEqual([own1?.topic, own2?.topic], ['own/1', 'own/2'])
  assert.deepEqual(
    store.appends.map(({ log, batch }) => [log, payloads(batch)]),
    [
      [own1?.id, ['a', 'c']],
      [own2?.id, ['b']],
      [DURABLE, ['d']],
    ],
  )
})

test('appends in flight to a removed log are rejected, and later ones go to a new log', () => {
  const { store, publish, endTurn, settled } = setUp()
  publish('lost', { topic: 'own/1' })
  endTurn()
  const old = store.appends[0]?.log as number
  store.remove(old)
  assert.deepEqual(settled, ['lost rejected'])
  publish('next', { topic: 'own/1' })
  endTurn()
  assert.notEqual(store.appends[0]?.log, old)
  store.commit()
  assert.deepEqual(settled, ['lost rejected', 'next appended'])
})
