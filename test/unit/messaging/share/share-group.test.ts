// SPDX-License-Identifier: Apache-2.0
// A shared subscription with a fake consumer and scripted members.
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { LogId, Position } from '#contract/client/engine-client'
import type { ShareConsumer } from '#contract/client/share-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Session, Subscription } from '#contract/record/session'
import type { CursorSaver, CursorSource } from '../../../../src/messaging/consumer/cursor-saver.ts'
import { mergeSubscriptions, type Subscriber, type Target } from '../../../../src/messaging/delivery/subscription-table.ts'
import { parseShared, type SharedFilter } from '../../../../src/messaging/share/share-filter.ts'
import { type Offered, ShareGroup, type ShareMember } from '../../../../src/messaging/share/share-group.ts'
import { createSharePolicy } from '../../../../src/messaging/share/share-policy.ts'
import { progressOf } from '../../../../src/messaging/share/stored-shares.ts'
import { UNREADABLE_MAX, UNREADABLE_WAIT_MS } from '../../../../src/messaging/share/unreadable-records.ts'
import { ManualClock } from '../../engine/engine-node.ts'

const LOG = 0

class RecordingConsumer implements ShareConsumer {
  readonly finished: Position[] = []
  readonly returned: Position[] = []
  resumed = 0
  next = 7

  finish(_log: LogId, position: Position): void {
    this.finished.push(position)
  }

  requeue(_log: LogId, positions: readonly Position[]): void {
    this.returned.push(...positions)
  }

  reopen(_log: LogId, position: Position): void {
    this.returned.push(position)
  }

  resume(): void {
    this.resumed++
  }

  progress(logs: Iterable<LogId> = [LOG, 1]) {
    const all = [
      { log: LOG, next: this.next, open: [3, 5] },
      { log: 1, next: 9, open: [] },
    ]
    return all.filter(({ log }) => [...logs].includes(log))
  }

  close(): void {}
}

class Member implements ShareMember, Subscriber {
  readonly uid: number
  readonly persistent: boolean
  readonly creditBytes = 1000
  readonly got: Position[] = []
  hasRoom = true
  mayRead = true

  constructor(uid: number, persistent = false) {
    this.uid = uid
    this.persistent = persistent
  }

  deliver(): void {}

  offer(_target: Target, _log: LogId, _batch: RecordBatch, cursor: RecordCursor): Offered {
    if (!this.mayRead) return 'denied'
    if (this.hasRoom) this.got.push(cursor.position)
    return this.hasRoom
  }

  target(qos: number): Target {
    const subscription: Subscription = { filter: '$share/g/t', qos, noLocal: false, retainAsPublished: false, identifier: 0, since: [] }
    return mergeSubscriptions(this, [subscription])
  }
}

function createGroup() {
  const consumer = new RecordingConsumer()
  const clock = new ManualClock()
  const marked: CursorSource[] = []
  const counts = { queueFull: 0, retention: 0, expired: 0 }
  const notified: string[] = []
  const counting = (name: keyof typeof counts) => ({
    add: (by: number): void => {
      counts[name] += by
    },
  })
  const logger = { log: () => {}, scope: () => logger }
  const group = new ShareGroup(
    1,
    parseShared('$share/g/t') as SharedFilter,
    createSharePolicy('round_robin', { range: () => 0 } as never),
    {
      clock,
      logger,
      metrics: {
        droppedQueueFull: counting('queueFull'),
        droppedRetention: counting('retention'),
        droppedExpired: counting('expired'),
        droppedDenied: { add: () => {} },
      },
      events: { isOn: () => true, tell: (_kind, _client, { share, reason, count }) => void notified.push(`${share} ${reason} ${count}`) },
      connectedMembers: { count: 0 },
      saver: { mark: (source: CursorSource) => marked.push(source), forget: () => {} } as unknown as CursorSaver,
      durableLogs: new Set([LOG]),
    },
  )
  group.attach(consumer)
  /** Offers one record; its position is the number of records before it. */
  let next = 0
  const offer = (qos: number, expiryMs = 0): boolean => {
    const builder = new RecordBatchBuilder()
    builder.append(
      builder.topic('t'),
      qos | (expiryMs === 0 ? 0 : ATTRIBUTE.expiry),
      1,
      expiryMs,
      -1,
      Buffer.alloc(0),
      Buffer.from('x'),
      0,
      1,
    )
    const batch = builder.build()
    batch.stamp(next, 0, 1)
    const cursor = new RecordCursor()
    cursor.reset(batch)
    cursor.next()
    const taken = group.offer(LOG, batch, cursor)
    if (taken) next++
    return taken
  }
  const rewind = (): void => {
    next = 0
  }
  return { group, consumer, clock, counts, marked, offer, rewind }
}

const RECORD: Session = {
  tenant: '$share',
  clientId: '$share/g/t',
  uid: 50,
  epoch: 2,
  owner: undefined,
  expirySeconds: 1,
  disconnectedAtMs: 0,
  will: undefined,
}

suite('a record that no connected member may read', () => {
  function createDenying() {
    const rig = createGroup()
    const member = new Member(1)
    member.mayRead = false
    rig.group.addMember(member, member.target(1))
    return rig
  }

  for (const hasOfflineMember of [false, true]) {
    const group = hasOfflineMember ? 'a group with an offline member' : 'any other group'
    test(`is retried, and ${group} ${hasOfflineMember ? 'keeps' : 'then skips'} it`, async () => {
      const { group, consumer, clock, offer, rewind } = createDenying()
      if (hasOfflineMember) group.markOffline(2, 1)
      assert.equal(offer(1), true)
      await clock.pass(UNREADABLE_WAIT_MS)
      assert.deepEqual([consumer.returned, consumer.finished], [[0], []])
      rewind()
      offer(1)
      assert.deepEqual(consumer.finished, hasOfflineMember ? [] : [0])
    })

    test(`beyond the limit, ${group} ${hasOfflineMember ? 'waits at' : 'skips'} it`, () => {
      const { group, consumer, offer } = createDenying()
      if (hasOfflineMember) group.markOffline(2, 1)
      for (let count = 0; count < UNREADABLE_MAX; count++) offer(1)
      assert.equal(offer(1), !hasOfflineMember)
      assert.deepEqual(consumer.finished, hasOfflineMember ? [] : [UNREADABLE_MAX])
    })
  }
})

suite('dispatch', () => {
  test('a member without capacity is skipped', () => {
    const { group, offer } = createGroup()
    const [a, b, c] = [new Member(1), new Member(2), new Member(3)]
    for (const member of [a, b, c]) group.addMember(member, member.target(1))
    b.hasRoom = false
    for (let count = 0; count < 4; count++) assert.ok(offer(1))
    assert.deepEqual([a.got, b.got, c.got], [[0, 2], [], [1, 3]])
  })

  test('a record waits while no member has capacity, and a new member resumes dispatch', () => {
    const { group, consumer, offer } = createGroup()
    const a = new Member(1)
    group.addMember(a, a.target(1))
    a.hasRoom = false
    assert.equal(offer(1), false)
    const before = consumer.resumed
    const b = new Member(2)
    group.addMember(b, b.target(1))
    assert.equal(consumer.resumed, before + 1)
  })

  test('a group whose members are all offline waits, but a QoS 0 group drops and counts messages', () => {
    const { group, counts, offer } = createGroup()
    const a = new Member(1, true)
    group.addMember(a, a.target(1))
    group.markOffline(1, 1)
    assert.equal(offer(1), false)
    assert.ok(offer(0), 'QoS 0 does not wait')
    group.markOffline(1, 0)
    assert.ok(offer(1))
    assert.equal(counts.queueFull, 2)
  })

  test('a message sent at QoS 0 is settled immediately', () => {
    const { group, consumer, offer } = createGroup()
    const [low, high] = [new Member(1), new Member(2)]
    group.addMember(low, low.target(0))
    group.addMember(high, high.target(2))
    offer(1)
    offer(1)
    assert.deepEqual(consumer.finished, [0])
  })

  test('MQTT-4.8.2-5 a QoS 2 message sent to a non-persistent session is never requeued', () => {
    const { group, consumer, offer } = createGroup()
    const [transientMember, persistentMember] = [new Member(1, false), new Member(2, true)]
    group.addMember(transientMember, transientMember.target(2))
    group.addMember(persistentMember, persistentMember.target(2))
    offer(2)
    offer(2)
    assert.deepEqual(consumer.finished, [0])
    group.abandon([
      { log: LOG, position: 1, qos: 2 },
      { log: LOG, position: 4, qos: 1 },
      { log: LOG, position: 2, qos: 1 },
    ])
    assert.deepEqual(
      [consumer.finished, consumer.returned],
      [
        [0, 1],
        [4, 2],
      ],
    )
  })

  test('MQTT-3.3.2-5 an expired message is not dispatched', () => {
    const { group, consumer, clock, offer } = createGroup()
    const a = new Member(1)
    group.addMember(a, a.target(1))
    assert.ok(offer(1, clock.nowMs))
    assert.deepEqual([a.got, consumer.finished], [[], [0]])
  })

  test('a subscription that is changed keeps its place among the members', () => {
    const { group, offer } = createGroup()
    const [a, b] = [new Member(1), new Member(2)]
    group.addMember(a, a.target(1))
    group.addMember(b, b.target(1))
    group.addMember(a, a.target(2))
    assert.equal(group.memberCount, 2)
    offer(1)
    assert.deepEqual(a.got, [0])
  })
})

suite('offline clients', () => {
  test('Q17 release gives QoS 1 to others and keeps QoS 2 for the client', () => {
    const { group, consumer } = createGroup()
    group.hold(1, [
      { log: LOG, position: 1, qos: 1 },
      { log: LOG, position: 2, qos: 2 },
    ])
    group.release(1)
    assert.deepEqual(consumer.returned, [1])
    assert.deepEqual(group.takeHeld(1), [{ log: LOG, position: 2, qos: 2 }])
    assert.deepEqual(group.held(1), [])
  })

  test('an offline client counts as a persistent member', () => {
    const { group } = createGroup()
    const a = new Member(1, true)
    group.addMember(a, a.target(1))
    group.markOffline(1, 1)
    assert.deepEqual([group.memberCount, group.persistentCount], [1, 1])
    group.removeMember(1)
    assert.deepEqual([group.memberCount, group.persistentCount], [0, 0])
  })
})

suite('saved state', () => {
  test('includes the cursors of durable logs and their in-flight messages', () => {
    const { group } = createGroup()
    group.record = RECORD
    assert.deepEqual(group.unsaved().cursors, [
      {
        log: LOG,
        next: 7,
        seen: 7,
        inFlight: [
          { position: 3, packetId: 0, order: 0, qos: 1, released: false },
          { position: 5, packetId: 0, order: 1, qos: 1, released: false },
        ],
      },
    ])
  })

  test('covers all logs on the first save, and only changed logs afterwards', () => {
    const { group, offer } = createGroup()
    group.record = RECORD
    const first = group.unsaved()
    const a = new Member(1)
    group.addMember(a, a.target(1))
    offer(1)
    group.saved(first.mark)
    assert.deepEqual(
      group.unsaved().cursors.map(({ log }) => log),
      [LOG],
    )
    group.saved(group.unsaved().mark)
    assert.deepEqual(group.unsaved().cursors, [])
    group.record = RECORD
    assert.equal(group.unsaved().cursors.length, 1)
  })

  test('a checkpoint saves cursors that moved without a dispatch, and nothing while the logs are idle', () => {
    const { group, consumer } = createGroup()
    const checkpoint = () => {
      group.checkpoint()
      const { cursors, mark } = group.unsaved()
      group.saved(mark)
      return cursors.map(({ next }) => next)
    }
    group.record = RECORD
    assert.deepEqual([checkpoint(), checkpoint()], [[7], []])
    consumer.next = 500
    assert.deepEqual([checkpoint(), checkpoint()], [[500], []])
  })

  test("lets the next owner read a tenant's first stripe from its start", () => {
    const { group, consumer } = createGroup()
    consumer.progress = () => []
    group.record = RECORD
    const stripe = { id: 12, storage: 'rocksdb', model: 'shared', replicas: 3, index: 0 } as const
    assert.deepEqual(progressOf(group.unsaved().cursors, 't', [stripe]).at(-1), { log: stripe.id, next: 0, open: [] })
  })

  test('only a group with a record is saved', () => {
    const { group, marked, offer } = createGroup()
    const a = new Member(1)
    group.addMember(a, a.target(1))
    offer(1)
    assert.deepEqual([group.stored, marked.length], [false, 0])
    group.record = RECORD
    offer(1)
    assert.deepEqual([group.stored, marked.length], [true, 1])
  })
})
