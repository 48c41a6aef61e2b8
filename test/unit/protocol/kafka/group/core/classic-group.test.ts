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

class Scenario {
  group = new ClassicGroup()
  nowMs = 0
  rules = { membersMax: 10, bytesMax: 100_000, initialDelayMs: 0, isAfterLoss: false }

  /** Joins a client without a member id, and assigns it `name`. */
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

  /** The leader syncs, with each member's name as its assignment. */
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

  /** Advances time, ticking only when the group requests it. Members in `alive` heartbeat every second. */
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
function stable(offers: { a?: Partial<MemberMetadata>; b?: Partial<MemberMetadata> } = {}): Scenario {
  const scenario = new Scenario()
  scenario.enter('a', offers.a)
  scenario.enter('b', offers.b)
  scenario.rejoin('a', offers.a)
  scenario.sync('a')
  scenario.sync('b')
  assert.deepEqual([scenario.group.state, scenario.group.generation], ['Stable', 2])
  return scenario
}

describe('a classic group', () => {
  it("rebalances when a member joins, and distributes the leader's assignment", () => {
    const scenario = stable()
    const c = scenario.enter('c')
    assert.equal(scenario.heartbeat('a'), KAFKA_ERROR.rebalanceInProgress)
    const a = scenario.rejoin('a')
    assert.equal(c.answer, undefined)
    scenario.rejoin('b')
    assert.deepEqual(
      a.answer?.members.map(({ memberId }) => memberId),
      ['a', 'b', 'c'],
    )
    const waiting = scenario.sync('c')
    assert.equal(String(waiting.answer), 'undefined')
    scenario.sync('a')
    assert.equal(String(waiting.answer?.assignment), 'c')
    assert.equal(scenario.heartbeat('b', 2), KAFKA_ERROR.illegalGeneration)
    assert.equal(scenario.heartbeat('z'), KAFKA_ERROR.unknownMemberId)
  })

  it('accepts commits until the next generation starts, and from non-members only while empty', () => {
    assert.equal(new Scenario().commit('', -1), KAFKA_ERROR.none)
    const scenario = stable()
    assert.equal(scenario.commit('', -1), KAFKA_ERROR.unknownMemberId)
    scenario.rejoin('a')
    assert.equal(scenario.commit('b'), KAFKA_ERROR.none)
    scenario.rejoin('b')
    assert.deepEqual([scenario.commit('b', 2), scenario.commit('b', 3)], [KAFKA_ERROR.illegalGeneration, KAFKA_ERROR.rebalanceInProgress])
  })

  it('delays the initial rebalance, and restarts the delay for each new member', () => {
    const scenario = new Scenario()
    scenario.rules.initialDelayMs = 3000
    const a = scenario.enter('a')
    scenario.pass(2000)
    scenario.enter('b')
    scenario.pass(2000)
    assert.equal(scenario.group.generation, 0)
    scenario.pass(1000)
    assert.deepEqual([a.answer?.generation, a.answer?.members.length], [1, 2])
  })

  it('assigns a member id first, and expires an id that is never used to rejoin', () => {
    const scenario = new Scenario()
    const { answer } = scenario.enter('a', {}, { learnsIdFirst: true })
    assert.deepEqual([answer?.error, answer?.memberId], [KAFKA_ERROR.memberIdRequired, 'a'])
    scenario.enter('b', {}, { learnsIdFirst: true })
    assert.equal(scenario.rejoin('a').answer?.generation, 1)
    scenario.pass(SESSION_MS, 'a')
    assert.equal(scenario.rejoin('b').answer?.error, KAFKA_ERROR.unknownMemberId)
  })

  it('removes a member without heartbeats, unless its join is pending', () => {
    const scenario = stable()
    const a = scenario.rejoin('a')
    scenario.pass(3 * SESSION_MS, 'b')
    assert.equal(scenario.ids, 'a,b')
    scenario.pass(SESSION_MS)
    assert.deepEqual([scenario.ids, a.answer?.generation], ['a', 3])
  })

  it('removes a member that is alive but does not join in time', () => {
    const scenario = stable()
    const c = scenario.enter('c')
    scenario.rejoin('b')
    scenario.pass(REBALANCE_MS, 'a')
    assert.deepEqual([scenario.ids, c.answer?.leader], ['b,c', 'b'])
  })

  it('removes a leader that is alive but never assigns', () => {
    const scenario = stable()
    scenario.rejoin('a')
    scenario.rejoin('b')
    const b = scenario.sync('b')
    scenario.pass(REBALANCE_MS, 'a')
    assert.deepEqual([scenario.ids, b.answer?.error], ['b', KAFKA_ERROR.rebalanceInProgress])
  })

  it('answers a follower that joins unchanged at once, and rebalances for one that has revoked partitions', () => {
    const scenario = stable()
    assert.deepEqual([scenario.rejoin('b').answer?.generation, scenario.group.state], [2, 'Stable'])
    scenario.rejoin('b', { protocols: new Map([['range', Buffer.from('owns less')]]) })
    assert.equal(scenario.group.state, 'PreparingRebalance')
  })

  it('elects the most preferred protocol among those that all members support', () => {
    const scenario = new Scenario()
    scenario.rules.initialDelayMs = 1000
    const a = scenario.enter('a', speaking('own', 'range', 'sticky'))
    scenario.enter('b', speaking('sticky', 'range'))
    scenario.enter('c', speaking('sticky', 'range'))
    assert.equal(scenario.enter('d', speaking('own')).answer?.error, KAFKA_ERROR.inconsistentGroupProtocol)
    assert.equal(scenario.enter('e', {}, { protocolType: 'connect' }).answer?.error, KAFKA_ERROR.inconsistentGroupProtocol)
    scenario.pass(1000)
    assert.equal(a.answer?.protocolName, 'sticky')
  })

  it('forgets a new member whose connection ends while it joins', () => {
    const scenario = stable()
    const [c, a] = [scenario.enter('c'), scenario.rejoin('a')]
    scenario.group.withdraw(c.reply, scenario.nowMs)
    scenario.group.withdraw(a.reply, scenario.nowMs)
    assert.equal(scenario.ids, 'a,b')
  })

  it('refuses members and assignments beyond its limits, and releases all its memory', () => {
    const scenario = stable()
    scenario.rules.membersMax = 2
    assert.equal(scenario.enter('c').answer?.error, KAFKA_ERROR.groupMaxSizeReached)
    assert.equal(
      scenario.rejoin('b', { protocols: new Map([['range', Buffer.alloc(100_000)]]) }).answer?.error,
      KAFKA_ERROR.groupMaxSizeReached,
    )
    scenario.rejoin('a')
    scenario.rejoin('b')
    scenario.rules.bytesMax = scenario.group.bytes
    assert.equal(scenario.sync('a').answer?.error, KAFKA_ERROR.groupMaxSizeReached)
    for (const memberId of ['a', 'b']) scenario.group.leave({ memberId, instanceId: null }, scenario.nowMs)
    assert.deepEqual([scenario.group.state, scenario.group.bytes], ['Empty', 0])
  })

  it('does not wait a full session timeout for the old member of a client that rejoined as new after failover', () => {
    const scenario = stable({ a: { clientId: 'other' } })
    scenario.group = ClassicGroup.restore(scenario.group.snapshot(), scenario.nowMs)
    scenario.enter('b2')
    scenario.pass(3000)
    assert.equal(scenario.ids, 'a,b,b2')
    scenario.pass(1000)
    assert.equal(scenario.ids, 'a,b2')
  })

  it('rebalances for a leader that rejoins after a broker loss only if its assignment changes', () => {
    const scenario = stable()
    scenario.rules.isAfterLoss = true
    const { answer } = scenario.rejoin('a')
    assert.deepEqual([answer?.generation, answer?.members.length], [2, 2])
    assert.deepEqual([String(scenario.sync('a').answer?.assignment), scenario.heartbeat('b')], ['a', KAFKA_ERROR.none])
    scenario.rejoin('a')
    assert.equal(scenario.sync('a', ' and more').answer?.error, KAFKA_ERROR.rebalanceInProgress)
    assert.equal(scenario.heartbeat('b'), KAFKA_ERROR.rebalanceInProgress)
    scenario.rejoin('a')
    assert.equal(scenario.rejoin('b').answer?.generation, 3)
  })

  it('does not rebalance again for a leader whose commit was overtaken by the last rebalance', () => {
    for (const staleGeneration of [2, 3]) {
      const scenario = stable()
      scenario.rejoin('a')
      scenario.rejoin('b')
      assert.notEqual(scenario.commit('a', staleGeneration), KAFKA_ERROR.none)
      scenario.sync('a')
      assert.equal(scenario.rejoin('a').answer?.generation, 3)
      assert.deepEqual([scenario.sync('a').answer?.error, scenario.commit('a'), scenario.heartbeat('b')], [0, 0, 0])
    }
  })

  it('continues a rebalance at the next coordinator, without waiting for a member that has left', () => {
    const scenario = stable()
    scenario.group.leave({ memberId: 'a', instanceId: null }, scenario.nowMs)
    scenario.group = ClassicGroup.restore(scenario.group.snapshot(), scenario.nowMs)
    assert.equal(scenario.heartbeat('b'), KAFKA_ERROR.rebalanceInProgress)
    assert.equal(scenario.rejoin('b').answer?.generation, 3)
  })
})

describe('a static member of a classic group', () => {
  const STATIC = { a: { instanceId: 'one' }, b: { instanceId: 'two' } }

  it('gets its assignment back after a restart without a rebalance, and fences its previous instance', () => {
    const scenario = stable(STATIC)
    assert.equal(scenario.enter('b2', STATIC.b).answer?.generation, 2)
    assert.equal(String(scenario.sync('b2').answer?.assignment), 'b')
    assert.deepEqual([scenario.heartbeat('a'), scenario.heartbeat('b', 2, 'two')], [KAFKA_ERROR.none, KAFKA_ERROR.fencedInstanceId])
  })

  it('does not assign again when it was the leader', () => {
    const scenario = stable(STATIC)
    assert.equal(scenario.enter('a2', STATIC.a).answer?.leader, 'a')
    const { answer } = scenario.enter('a3', STATIC.a, { canSkipAssignment: true })
    assert.deepEqual([answer?.leader, answer?.skipsAssignment, answer?.members.length], ['a3', true, 2])
  })

  it('causes a rebalance when it rejoins with different topics', () => {
    const scenario = stable(STATIC)
    scenario.enter('b2', { ...STATIC.b, protocols: new Map([['range', encodeSubscription(['other'])]]) })
    assert.equal(scenario.group.state, 'PreparingRebalance')
  })

  it('stays through a rebalance that it misses, and can be removed by its instance id', () => {
    const scenario = stable({ b: { ...STATIC.b, sessionTimeoutMs: 2 * REBALANCE_MS } })
    const a = scenario.rejoin('a')
    scenario.pass(REBALANCE_MS)
    assert.equal(a.answer?.members.length, 2)
    assert.equal(scenario.group.leave({ memberId: '', instanceId: 'two' }, scenario.nowMs), KAFKA_ERROR.none)
    assert.equal(scenario.ids, 'a')
  })
})
