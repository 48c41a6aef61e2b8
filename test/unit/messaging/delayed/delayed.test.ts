// SPDX-License-Identifier: Apache-2.0
// Delayed publish on a real meta node, with a log whose commits the test controls.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { AppendOutcome } from '#contract/client/engine-client'
import { ATTRIBUTE, RecordCursor } from '#contract/record/record-batch'
import type { ShardStore, SubmitMessage } from '#messaging'
import { DelayedMessages, type DelayedPermission, type DelayedPublish } from '../../../../src/messaging/delayed/delayed.ts'
import { scopeRig } from '../../broker/client/scope-rig.ts'
import { createMetaNode, type MetaNode, opening } from '../../meta/meta-node.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'
import { FakeShardStore, IN_MEMORY, payloadOf } from '../shard-store-fake.ts'

const NONE = Buffer.alloc(0)
const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
const LIMITS = { delayedMax: 1_000_000, delayedMessagesMax: 1_000 }

/** A log that tracks sequences and records their release. */
class SequencedStore extends FakeShardStore {
  readonly released: number[] = []

  override async release(_publisher?: number, sequence?: number): Promise<boolean> {
    this.released.push(sequence as number)
    return true
  }
}

function submitOf(clock: Clock, store: ShardStore): SubmitMessage {
  const { deferred } = scopeRig(clock, {}, store).scopes
  return (message, owner, tag) => deferred.submit(message, owner, tag)
}

async function setUp(meta?: MetaNode, limits = LIMITS, mayPublish: DelayedPermission = () => true) {
  const node = meta ?? (await createMetaNode({ dataGroups: 2 }))
  const clock = new ManualClock()
  const probe = { reached: () => undefined, fault: () => false }
  const store = new SequencedStore()
  const service = node.another(() => true, clock)
  await service.defaultTenant.duties.start()
  const delayed = new DelayedMessages(
    service.defaultTenant,
    submitOf(clock, store),
    store,
    { clock, probe },
    SILENT,
    limits,
    mayPublish,
    undefined,
  )
  const outcomes: string[] = []
  const accept = async (text: string, delaySeconds: number, changes: Partial<DelayedPublish> = {}): Promise<void> => {
    const message = { topic: 't', qos: 1, retain: false, publisher: 7, clientId: 'c', messageExpirySeconds: undefined, headers: NONE }
    const published = (_tag: number, outcome: AppendOutcome): void => {
      outcomes.push(`${text} ${outcome.kind}`)
    }
    delayed.accept({ ...message, payload: Buffer.from(text), delaySeconds, packetId: undefined, epoch: 0, ...changes }, { published }, 0)
    await node.idle()
  }
  /** Advances time and waits for the resulting work to finish. */
  const pass = async (seconds: number): Promise<void> => {
    clock.advance(seconds * 1000)
    await node.idle()
  }
  return { node, clock, store, delayed, outcomes, accept, pass }
}

/** Commits the pending appends and returns their messages. */
async function commitAll(store: FakeShardStore, node: MetaNode) {
  const records: { topic: string; text: string; publisher: number; sequence: number; expiryMs: number; retain: boolean; log: number }[] = []
  while (store.appends.length > 0) {
    for (const append of [...store.appends]) {
      const cursor = new RecordCursor()
      cursor.reset(append.batch)
      while (cursor.next()) {
        const { publisher, sequence, expiryMs, attributes } = cursor
        const retain = (attributes & ATTRIBUTE.retain) !== 0
        const topic = append.batch.topics[cursor.topic] as string
        records.push({ topic, text: payloadOf(append.batch, cursor), publisher, sequence, expiryMs, retain, log: append.log })
      }
      store.commit(append)
    }
    await node.idle()
  }
  return records
}

test('a delayed message is acknowledged once in the metadata, published no earlier than due, and then deleted', async () => {
  const { node, store, delayed, outcomes, accept, pass } = await setUp()
  await delayed.start()
  for (const group of node.data) group.held = true
  await accept('a', 10, { retain: true })
  assert.deepEqual([outcomes, delayed.count], [[], 1])
  for (const group of node.data) group.release()
  await node.idle()
  assert.deepEqual(outcomes, ['a appended'])
  await pass(9.999)
  assert.equal(store.appends.length, 0)
  await pass(0.001)
  const [record, ...others] = await commitAll(store, node)
  assert.deepEqual([record?.topic, record?.text, record?.publisher, record?.retain, others.length], ['t', 'a', 7, true, 0])
  assert.deepEqual(await delayed.list(undefined, 10), [])
  assert.deepEqual([store.released, delayed.count], [[record?.sequence], 0])
})

test('messages are published in due order, and their expiry starts at publication', async () => {
  const { node, store, delayed, accept, pass } = await setUp()
  await delayed.start()
  await accept('late', 20, { messageExpirySeconds: 5, publisher: 8 })
  await accept('early', 10)
  await accept('early too', 10)
  await pass(30)
  const records = await commitAll(store, node)
  assert.deepEqual(
    records.map(({ text, expiryMs }) => [text, expiryMs]),
    [
      ['early', 0],
      ['early too', 0],
      ['late', 35_000],
    ],
  )
})

test('messages that are due together keep their order across QoS levels', async () => {
  const { node, store, delayed, accept, pass } = await setUp()
  await delayed.start()
  const texts = ['on', 'off', 'on again', 'off again']
  for (const [at, text] of texts.entries()) await accept(text, 10 + at, { qos: 1 - (at % 2) })
  await pass(20)
  assert.deepEqual(
    (await commitAll(store, node)).map(({ text }) => text),
    texts,
  )
})

test("a wall-clock jump in either direction does not change a message's delay", async () => {
  for (const hours of [-1, 1]) {
    const { node, clock, store, delayed, accept, pass } = await setUp()
    clock.set(1e12)
    await delayed.start()
    await accept('a', 10)
    clock.set(1e12 + hours * 3_600_000)
    await pass(9)
    assert.equal(store.appends.length, 0)
    await pass(1)
    assert.equal((await commitAll(store, node)).length, 1)
  }
})

test('after a crash between the append and its removal the message is appended again, under the same sequence', async () => {
  const first = await setUp()
  await first.delayed.start()
  await first.accept('a', 10)
  await first.pass(10)
  const sequence = (() => {
    const cursor = new RecordCursor()
    cursor.reset(first.store.appends[0]?.batch as never)
    cursor.next()
    return cursor.sequence
  })()
  const second = await setUp(first.node)
  second.clock.advance(60_000)
  const started = second.delayed.start()
  await second.node.idle()
  const [record] = await commitAll(second.store, second.node)
  await started
  assert.equal(record?.sequence, sequence)
  assert.ok(sequence >= 0x8000_0000, 'it never meets a packet id, nor the sequence of a will')
  const third = await setUp(first.node)
  third.clock.advance(60_000)
  await third.delayed.start()
  assert.equal(third.store.appends.length, 0)
})

test('a QoS 0 message is deleted before it is published, so it is never duplicated', async () => {
  const { node, store, delayed, accept, pass } = await setUp()
  await delayed.start()
  await accept('a', 1, { qos: 0 })
  await pass(1)
  assert.equal((await delayed.list(undefined, 1)).length, 0)
  const [record] = await commitAll(store, node)
  assert.deepEqual([record?.log, record?.sequence], [IN_MEMORY, -1])
})

test('D14 a repeated packet id stores nothing until it is released; sessions that have ended leave none behind', async () => {
  const { node, delayed, accept, outcomes } = await setUp()
  await delayed.start()
  await accept('a', 10, { qos: 2, packetId: 5 })
  await accept('a', 10, { qos: 2, packetId: 5 })
  assert.deepEqual([outcomes, delayed.count, await delayed.unreleased(7)], [['a appended', 'a appended'], 1, [5]])
  await delayed.release(7, 5)
  assert.deepEqual(await delayed.unreleased(7), [])
  await accept('b', 10, { qos: 2, packetId: 5 })
  assert.equal(delayed.count, 2)

  const again = await setUp(node)
  assert.deepEqual(await again.delayed.unreleased(7), [5])
  await again.delayed.forget([7])
  assert.deepEqual(await again.delayed.unreleased(7), [])

  // A crash may come between the end of a session and `forget`.
  const { uid } = (await node.service.defaultTenant.openSession(opening('c'))).session
  for (const publisher of [uid, 7]) await accept('c', 10, { qos: 2, packetId: 6, publisher })
  await node.service.start()
  assert.deepEqual([await delayed.unreleased(uid), await delayed.unreleased(7)], [[6], []])
})

test('a session is forgotten only when no message of it is half published', async () => {
  const { node, store, delayed, accept, pass } = await setUp()
  await delayed.start()
  await accept('a', 1)
  await pass(1)
  let forgotten = false
  const forgetting = delayed.forget([7]).then(() => {
    forgotten = true
  })
  await delayed.forget([8])
  assert.equal(forgotten, false)
  await commitAll(store, node)
  await forgetting
})

test('a message that comes due while the sequences of its session are being forgotten is published after that', async () => {
  const { node, store, delayed, accept, pass } = await setUp()
  await delayed.start()
  await accept('a', 1)
  let finish = (): void => assert.fail('the sequences are being forgotten by now')
  const forgetting = delayed.forget([7], () => {
    return new Promise((resolve) => {
      finish = resolve
    })
  })
  await pass(1)
  assert.equal(store.appends.length, 0)
  finish()
  await forgetting
  await node.idle()
  assert.deepEqual(
    (await commitAll(store, node)).map(({ text }) => text),
    ['a'],
  )
})

test('an excessive delay and a message over the count limit are refused', async () => {
  const { delayed, outcomes, accept } = await setUp(undefined, { delayedMax: 10_000, delayedMessagesMax: 2 })
  await delayed.start()
  await accept('too long', 11)
  await accept('a', 10)
  await accept('b', 10)
  await accept('one too many', 10)
  assert.deepEqual(outcomes, ['too long rejected', 'a appended', 'b appended', 'one too many rejected'])
  delayed.setLimits({ delayedMax: 60_000, delayedMessagesMax: 3 })
  await accept('c', 60)
  assert.equal(outcomes.at(-1), 'c appended')
})

test('Q1 an unknown outcome is reported as unknown, and failures are retried', async () => {
  const { node, store, delayed, outcomes, accept, pass } = await setUp()
  await delayed.start()
  const refuse = (code: (typeof ERROR_CODES)['outcomeUnknown'] | undefined): void => {
    for (const group of node.data) group.refusal = code && new PlatformError(code, 'refused by the test')
  }
  refuse(ERROR_CODES.outcomeUnknown)
  await accept('a', 1)
  refuse(ERROR_CODES.proposalDropped)
  await accept('b', 1)
  assert.deepEqual(outcomes, ['a unknown', 'b rejected'])
  refuse(undefined)
  await accept('c', 1)
  await pass(1)
  refuse(ERROR_CODES.proposalDropped)
  await commitAll(store, node)
  assert.equal((await delayed.list(undefined, 10)).length, 1)
  refuse(undefined)
  await pass(1)
  await commitAll(store, node)
  assert.equal((await delayed.list(undefined, 10)).length, 0)
})

test('pending messages can be listed and cancelled', async () => {
  const { node, store, delayed, accept, pass } = await setUp()
  await delayed.start()
  await accept('a', 10, { topic: 'x', publisher: 8 })
  await accept('bb', 5)
  const [first, second] = await delayed.list(undefined, 10)
  assert.deepEqual([first?.topic, first?.sizeBytes, second?.topic, second?.publisher, second?.clientId], ['t', 2, 'x', 8, 'c'])
  assert.deepEqual(await delayed.list(first, 10), [second])
  assert.ok(first !== undefined)
  assert.deepEqual([await delayed.cancel(first), await delayed.cancel(first)], [true, false])
  await pass(20)
  assert.deepEqual(
    (await commitAll(store, node)).map(({ text }) => text),
    ['a'],
  )
})

test('Q22 a message records its author, and is dropped when due if the author has lost permission', async () => {
  const asked: string[] = []
  const { node, store, delayed, accept, pass } = await setUp(undefined, LIMITS, ({ topic, clientId, author }) => {
    asked.push(`${topic} ${clientId} ${author?.userName} ${author?.source} ${author?.address}`)
    return topic !== 'secret'
  })
  await delayed.start()
  const author = { userName: 'ann', source: 'certificate', address: '192.0.2.7' } as const
  await accept('no', 1, { topic: 'secret', author })
  await accept('nor this', 1, { topic: 'secret', qos: 0 })
  await accept('yes', 1, { topic: 'open', author })
  assert.deepEqual(asked, [])
  await pass(1)
  assert.deepEqual(
    (await commitAll(store, node)).map(({ text }) => text),
    ['yes'],
  )
  assert.deepEqual(asked, [
    'secret c ann certificate 192.0.2.7',
    'secret c undefined undefined undefined',
    'open c ann certificate 192.0.2.7',
  ])
  assert.deepEqual(await delayed.list(undefined, 10), [])
  await delayed.forget([7])
})

/** Brokers that share their metadata and one log, which stores each sequence once. */
async function setUpCluster() {
  const node = await createMetaNode({ dataGroups: 2 })
  const clock = new ManualClock()
  clock.set(1e12)
  const state = { leader: 1 }
  const stored: string[] = []
  const known = new Set<string>()
  const createBroker = async (id: number) => {
    const broker = { isMute: false, unanswered: [] as ((outcome: AppendOutcome) => void)[] }
    class SharedLog extends SequencedStore {
      override append(...[, batch, done]: Parameters<FakeShardStore['append']>): void {
        const cursor = new RecordCursor()
        cursor.reset(batch)
        while (cursor.next()) {
          const name = `${cursor.publisher} ${cursor.sequence}`
          if (cursor.qos > 0 && known.has(name)) continue
          known.add(name)
          stored.push(payloadOf(batch, cursor))
        }
        if (broker.isMute) broker.unanswered.push(done)
        else queueMicrotask(() => done({ kind: 'appended', basePosition: 0 }))
      }
    }
    const store = new SharedLog()
    const meta = node.another(() => state.leader === id, clock)
    const ports = { clock, probe: { reached: () => undefined, fault: () => false } }
    await meta.defaultTenant.duties.start()
    const delayed = new DelayedMessages(meta.defaultTenant, submitOf(clock, store), store, ports, SILENT, LIMITS, () => true, undefined)
    await delayed.start()
    return { delayed, broker, meta }
  }
  const brokers = [await createBroker(1), await createBroker(2)]
  const on = (id: number) => brokers[id - 1] as (typeof brokers)[0]
  const accept = async (id: number, text: string, delaySeconds: number, changes: Partial<DelayedPublish> = {}): Promise<void> => {
    const message = { topic: 't', qos: 1, retain: false, publisher: 7, clientId: 'c', messageExpirySeconds: undefined, headers: NONE }
    on(id).delayed.accept({ ...message, payload: Buffer.from(text), delaySeconds, packetId: undefined, epoch: 0, ...changes }, undefined, 0)
    await node.idle()
  }
  const pass = async (seconds: number): Promise<void> => {
    for (let left = seconds; left > 0; left--) {
      clock.advance(1000)
      await node.idle()
    }
  }
  return { state, stored, on, accept, pass }
}

test('in a cluster the leader publishes messages accepted by any broker, and any broker can cancel them', async () => {
  const { stored, on, accept, pass } = await setUpCluster()
  await accept(2, 'a', 5)
  await accept(2, 'b', 5, { qos: 0 })
  await accept(1, 'withdrawn', 5)
  assert.deepEqual([on(1).delayed.count, on(2).delayed.count], [3, 3])
  const withdrawn = (await on(2).delayed.list(undefined, 10)).at(-1)
  assert.equal(withdrawn && (await on(2).delayed.cancel(withdrawn)), true)
  await pass(6)
  assert.deepEqual(stored, ['a', 'b'])
  assert.deepEqual([on(1).delayed.count, on(2).delayed.count], [0, 0])
})

test('in a cluster a message whose publisher node dies in the middle is published by the next leader, and is stored once', async () => {
  const { state, stored, on, accept, pass } = await setUpCluster()
  await accept(2, 'a', 5)
  on(1).broker.isMute = true
  await pass(6)
  assert.deepEqual([stored, on(2).delayed.count], [['a'], 1])
  state.leader = 2
  await pass(2)
  assert.deepEqual([stored, on(2).delayed.count], [['a'], 0])
})

test('in a cluster a session is forgotten when another node has finished the message that was half published here', async () => {
  const { state, on, accept, pass } = await setUpCluster()
  await accept(2, 'a', 5)
  on(1).broker.isMute = true
  await pass(6)
  let isForgotten = false
  void on(1)
    .delayed.forget([7])
    .then(() => {
      isForgotten = true
    })
  await pass(1)
  assert.equal(isForgotten, false)
  state.leader = 2
  await pass(2)
  assert.equal(isForgotten, true)
})

test('in a cluster a failed append does not reschedule a message that another node has published', async () => {
  const { state, on, accept, pass } = await setUpCluster()
  await accept(2, 'a', 5)
  on(1).broker.isMute = true
  await pass(6)
  state.leader = 2
  await pass(2)
  for (const done of on(1).broker.unanswered) done({ kind: 'unknown' })
  await pass(3)
  assert.deepEqual([on(1).delayed.count, on(2).delayed.count], [0, 0])
})

test('in a cluster a cancelled message is not rescheduled when the reply was lost', async (t) => {
  const { on, accept, pass } = await setUpCluster()
  await accept(2, 'a', 5)
  const { delayed, meta } = on(2)
  const take = meta.defaultTenant.delayed.take.bind(meta.defaultTenant.delayed)
  t.mock.method(meta.defaultTenant.delayed, 'take', async (keys: Parameters<typeof take>[0]) => {
    await take(keys)
    throw new PlatformError(ERROR_CODES.outcomeUnknown, 'the answer is lost')
  })
  const [key] = await delayed.list(undefined, 1)
  assert.ok(key)
  await assert.rejects(delayed.cancel(key))
  await pass(6)
  assert.deepEqual([on(1).delayed.count, delayed.count], [0, 0])
})

test("in a cluster a client's packet ids accepted by one broker are known to the others", async () => {
  const { on, accept } = await setUpCluster()
  await accept(1, 'a', 100, { qos: 2, packetId: 5 })
  assert.deepEqual(await on(2).delayed.unreleased(7), [5])
  await on(2).delayed.release(7, 5)
  assert.deepEqual(await on(1).delayed.unreleased(7), [])
})

test('in a cluster a late write is not published twice after the client resent the message to another node', async () => {
  const { stored, on, accept, pass } = await setUpCluster()
  await accept(1, 'a', 5, { qos: 2, packetId: 5, epoch: 2 })
  await on(1).delayed.release(7, 5)
  await accept(2, 'a', 3, { qos: 2, packetId: 5, epoch: 1 })
  await accept(1, 'b', 5, { qos: 2, packetId: 5, epoch: 2 })
  await pass(6)
  assert.deepEqual(stored, ['a', 'b'])
  await on(1).delayed.forget([7])
  await accept(1, 'of another session', 1, { qos: 2, packetId: 5, epoch: 1 })
  await pass(2)
  assert.deepEqual(stored, ['a', 'b', 'of another session'])
})
