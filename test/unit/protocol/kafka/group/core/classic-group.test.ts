// SPDX-License-Identifier: Apache-2.0
// Rebalances of the classic protocol, step by step.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { KAFKA_ERROR } from '../../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { ClassicGroup } from '../../../../../../src/protocol/kafka/group/core/classic-group.ts'
import type { Join, JoinResult, MemberMetadata, SyncResult } from '../../../../../../src/protocol/kafka/group/core/classic-member.ts'
import { encodeSubscription } from '../../../../../../src/protocol/kafka/group/core/consumer-protocol.ts'

const SESSION_MS = 10_000
const REBALANCE_MS = 60_000

interface Pending<T> {
  answer?: T
  readonly reply: (answer: T) => void
}

function pending<T>(): Pending<T> {
  const made: Pending<T> = {
    reply: (answer) => {
      assert.equal(made.answer, undefined, 'a request is answered once')
      made.answer = answer
    },
  }
  return made
}

const speaking = (...names: string[]): Partial<MemberMetadata> => ({
  protocols: new Map(names.map((name) => [name, encodeSubscription(['t'])])),
})

class Story {
  group = new ClassicGroup()
  nowMs = 0
  rules = { membersMax: 10, bytesMax: 100_000, initialDelayMs: 0, isAfterLoss: false }

  /** A client without an id, which gets `name` as one. */
  enter(name: string, offer: Partial<MemberMetadata> = {}, join: Partial<Join> = {}): Pending<JoinResult> {
    const request = pending<JoinResult>()
    const timeouts = { sessionTimeoutMs: SESSION_MS, rebalanceTimeoutMs: REBALANCE_MS }
    const whole = { instanceId: null, clientId: 'c', host: '/h', protocols: new Map(), ...timeouts, ...speaking('range'), ...offer }
    const usual = { memberId: '', freshId: name, protocolType: 'consumer', learnsIdFirst: false, canSkipAssignment: false }
    this.group.join({ ...usual, offer: whole, ...join }, this.rules, this.nowMs, request.reply)
    return request
  }

  rejoin(name: string, offer: Partial<MemberMetadata> = {}): Pending<JoinResult> {
    return this.enter('unused', offer, { memberId: name })
  }

  /** The leader gives each member its own name. */
  sync(memberId: string, suffix = ''): Pending<SyncResult> {
    const request = pending<SyncResult>()
    const assignments = this.group.members.map(({ id }) => ({ memberId: id, assignment: Buffer.from(id + suffix) }))
    const sender = { memberId, instanceId: null, generation: this.group.generation }
    this.group.sync({ ...sender, protocolType: null, protocolName: null, assignments }, this.rules, this.nowMs, request.reply)
    return request
  }

  heartbeat(memberId: string, generation = this.group.generation, instanceId: string | null = null): number {
    return this.group.heartbeat({ memberId, instanceId, generation }, this.nowMs)
  }

  commit(memberId: string, generation = this.group.generation): number {
    return this.group.checkCommit({ memberId, instanceId: null, generation }, this.nowMs)
  }

  /** Ticks only when the group has asked for it. `alive` send a heartbeat each second. */
  pass(ms: number, ...alive: string[]): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; ) {
      this.nowMs = Math.min(endMs, this.nowMs + 1000)
      if (this.group.dueMs <= this.nowMs) this.group.tick(this.nowMs)
      for (const name of alive) this.heartbeat(name)
    }
  }

  get ids(): string {
    return this.group.members.map(({ id }) => id).join()
  }
}

/** 'a' leads, 'b' follows, in generation 2. */
function stable(offers: { a?: Partial<MemberMetadata>; b?: Partial<MemberMetadata> } = {}): Story {
  const story = new Story()
  story.enter('a', offers.a)
  story.enter('b', offers.b)
  story.rejoin('a', offers.a)
  story.sync('a')
  story.sync('b')
  assert.deepEqual([story.group.state, story.group.generation], ['Stable', 2])
  return story
}

describe('a classic group', () => {
  it('rebalances when a member comes, and hands out what the leader has assigned', () => {
    const story = stable()
    const c = story.enter('c')
    assert.equal(story.heartbeat('a'), KAFKA_ERROR.rebalanceInProgress)
    const a = story.rejoin('a')
    assert.equal(c.answer, undefined)
    story.rejoin('b')
    assert.deepEqual(
      a.answer?.members.map(({ memberId }) => memberId),
      ['a', 'b', 'c'],
    )
    const waiting = story.sync('c')
    assert.equal(String(waiting.answer), 'undefined')
    story.sync('a')
    assert.equal(String(waiting.answer?.assignment), 'c')
    assert.equal(story.heartbeat('b', 2), KAFKA_ERROR.illegalGeneration)
    assert.equal(story.heartbeat('z'), KAFKA_ERROR.unknownMemberId)
  })

  it('takes commits until the next generation begins, and from outsiders only while it is empty', () => {
    assert.equal(new Story().commit('', -1), KAFKA_ERROR.none)
    const story = stable()
    assert.equal(story.commit('', -1), KAFKA_ERROR.unknownMemberId)
    story.rejoin('a')
    assert.equal(story.commit('b'), KAFKA_ERROR.none)
    story.rejoin('b')
    assert.deepEqual([story.commit('b', 2), story.commit('b', 3)], [KAFKA_ERROR.illegalGeneration, KAFKA_ERROR.rebalanceInProgress])
  })

  it('waits for further members when it was empty, anew after each', () => {
    const story = new Story()
    story.rules.initialDelayMs = 3000
    const a = story.enter('a')
    story.pass(2000)
    story.enter('b')
    story.pass(2000)
    assert.equal(story.group.generation, 0)
    story.pass(1000)
    assert.deepEqual([a.answer?.generation, a.answer?.members.length], [1, 2])
  })

  it('tells a client its id first, and forgets an id with which nobody comes back', () => {
    const story = new Story()
    const { answer } = story.enter('a', {}, { learnsIdFirst: true })
    assert.deepEqual([answer?.error, answer?.memberId], [KAFKA_ERROR.memberIdRequired, 'a'])
    story.enter('b', {}, { learnsIdFirst: true })
    assert.equal(story.rejoin('a').answer?.generation, 1)
    story.pass(SESSION_MS, 'a')
    assert.equal(story.rejoin('b').answer?.error, KAFKA_ERROR.unknownMemberId)
  })

  it('removes a silent member, but not one whose join waits', () => {
    const story = stable()
    const a = story.rejoin('a')
    story.pass(3 * SESSION_MS, 'b')
    assert.equal(story.ids, 'a,b')
    story.pass(SESSION_MS)
    assert.deepEqual([story.ids, a.answer?.generation], ['a', 3])
  })

  it('removes a member that is alive but does not join in time', () => {
    const story = stable()
    const c = story.enter('c')
    story.rejoin('b')
    story.pass(REBALANCE_MS, 'a')
    assert.deepEqual([story.ids, c.answer?.leader], ['b,c', 'b'])
  })

  it('removes a leader that is alive but never assigns', () => {
    const story = stable()
    story.rejoin('a')
    story.rejoin('b')
    const b = story.sync('b')
    story.pass(REBALANCE_MS, 'a')
    assert.deepEqual([story.ids, b.answer?.error], ['b', KAFKA_ERROR.rebalanceInProgress])
  })

  it('answers a follower that joins unchanged at once, and rebalances for one that has revoked partitions', () => {
    const story = stable()
    assert.deepEqual([story.rejoin('b').answer?.generation, story.group.state], [2, 'Stable'])
    story.rejoin('b', { protocols: new Map([['range', Buffer.from('owns less')]]) })
    assert.equal(story.group.state, 'PreparingRebalance')
  })

  it('elects the protocol that most members prefer of those that all speak', () => {
    const story = new Story()
    story.rules.initialDelayMs = 1000
    const a = story.enter('a', speaking('own', 'range', 'sticky'))
    story.enter('b', speaking('sticky', 'range'))
    story.enter('c', speaking('sticky', 'range'))
    assert.equal(story.enter('d', speaking('own')).answer?.error, KAFKA_ERROR.inconsistentGroupProtocol)
    assert.equal(story.enter('e', {}, { protocolType: 'connect' }).answer?.error, KAFKA_ERROR.inconsistentGroupProtocol)
    story.pass(1000)
    assert.equal(a.answer?.protocolName, 'sticky')
  })

  it('forgets a new member whose connection ends while it joins', () => {
    const story = stable()
    const [c, a] = [story.enter('c'), story.rejoin('a')]
    story.group.withdraw(c.reply, story.nowMs)
    story.group.withdraw(a.reply, story.nowMs)
    assert.equal(story.ids, 'a,b')
  })

  it('refuses members and assignments beyond its limits, and gives all bytes back', () => {
    const story = stable()
    story.rules.membersMax = 2
    assert.equal(story.enter('c').answer?.error, KAFKA_ERROR.groupMaxSizeReached)
    assert.equal(
      story.rejoin('b', { protocols: new Map([['range', Buffer.alloc(100_000)]]) }).answer?.error,
      KAFKA_ERROR.groupMaxSizeReached,
    )
    story.rejoin('a')
    story.rejoin('b')
    story.rules.bytesMax = story.group.bytes
    assert.equal(story.sync('a').answer?.error, KAFKA_ERROR.groupMaxSizeReached)
    for (const memberId of ['a', 'b']) story.group.leave({ memberId, instanceId: null }, story.nowMs)
    assert.deepEqual([story.group.state, story.group.bytes], ['Empty', 0])
  })

  it('does not wait a whole session for the former self of a client that has started over at the next coordinator', () => {
    const story = stable({ a: { clientId: 'other' } })
    story.group = ClassicGroup.restore(story.group.snapshot(), story.nowMs)
    story.enter('b2')
    story.pass(3000)
    assert.equal(story.ids, 'a,b,b2')
    story.pass(1000)
    assert.equal(story.ids, 'a,b2')
  })

  it('rebalances for a leader that joins again after the loss of a broker only if it assigns otherwise', () => {
    const story = stable()
    story.rules.isAfterLoss = true
    const { answer } = story.rejoin('a')
    assert.deepEqual([answer?.generation, answer?.members.length], [2, 2])
    assert.deepEqual([String(story.sync('a').answer?.assignment), story.heartbeat('b')], ['a', KAFKA_ERROR.none])
    story.rejoin('a')
    assert.equal(story.sync('a', ' and more').answer?.error, KAFKA_ERROR.rebalanceInProgress)
    assert.equal(story.heartbeat('b'), KAFKA_ERROR.rebalanceInProgress)
    story.rejoin('a')
    assert.equal(story.rejoin('b').answer?.generation, 3)
  })

  it('does not rebalance again for a leader whose commit was overtaken by the last rebalance', () => {
    for (const staleGeneration of [2, 3]) {
      const story = stable()
      story.rejoin('a')
      story.rejoin('b')
      assert.notEqual(story.commit('a', staleGeneration), KAFKA_ERROR.none)
      story.sync('a')
      assert.equal(story.rejoin('a').answer?.generation, 3)
      assert.deepEqual([story.sync('a').answer?.error, story.commit('a'), story.heartbeat('b')], [0, 0, 0])
    }
  })

  it('goes on with a rebalance at the next coordinator, without waiting for a member that has left', () => {
    const story = stable()
    story.group.leave({ memberId: 'a', instanceId: null }, story.nowMs)
    story.group = ClassicGroup.restore(story.group.snapshot(), story.nowMs)
    assert.equal(story.heartbeat('b'), KAFKA_ERROR.rebalanceInProgress)
    assert.equal(story.rejoin('b').answer?.generation, 3)
  })
})

describe('a static member of a classic group', () => {
  const STATIC = { a: { instanceId: 'one' }, b: { instanceId: 'two' } }

  it('gets its assignment back after a restart without a rebalance, and fences its former self', () => {
    const story = stable(STATIC)
    assert.equal(story.enter('b2', STATIC.b).answer?.generation, 2)
    assert.equal(String(story.sync('b2').answer?.assignment), 'b')
    assert.deepEqual([story.heartbeat('a'), story.heartbeat('b', 2, 'two')], [KAFKA_ERROR.none, KAFKA_ERROR.fencedInstanceId])
  })

  it('does not assign again when it was the leader', () => {
    const story = stable(STATIC)
    assert.equal(story.enter('a2', STATIC.a).answer?.leader, 'a')
    const { answer } = story.enter('a3', STATIC.a, { canSkipAssignment: true })
    assert.deepEqual([answer?.leader, answer?.skipsAssignment, answer?.members.length], ['a3', true, 2])
  })

  it('causes a rebalance when it comes back for other topics', () => {
    const story = stable(STATIC)
    story.enter('b2', { ...STATIC.b, protocols: new Map([['range', encodeSubscription(['other'])]]) })
    assert.equal(story.group.state, 'PreparingRebalance')
  })

  it('stays through a rebalance that it misses, and can be removed by its instance id', () => {
    const story = stable({ b: { ...STATIC.b, sessionTimeoutMs: 2 * REBALANCE_MS } })
    const a = story.rejoin('a')
    story.pass(REBALANCE_MS)
    assert.equal(a.answer?.members.length, 2)
    assert.equal(story.group.leave({ memberId: '', instanceId: 'two' }, story.nowMs), KAFKA_ERROR.none)
    assert.equal(story.ids, 'a')
  })
})
