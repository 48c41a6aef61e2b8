// SPDX-License-Identifier: Apache-2.0
// Messages that a correct leader never sends: the replica stops if it has lost log itself, and otherwise rejects the message (R10, R22,
// R25).
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from '../../../../src/raft/core/message.ts'
import { confOf, Member } from './member.ts'
import { WIDE_LIMITS } from './replica.ts'

const entry = (index: number, term: number): Entry => ({ index, term, kind: 'normal', data: Buffer.alloc(0) })

/** Node 1 of three, with entries 1 and 2 of term 1, of which the first is committed. */
function follower(): Member {
  const start = { index: 0, term: 0, conf: confOf([1, 2, 3]) }
  const disk = { hardState: { term: 1, vote: 0, commit: 1 }, start, entries: [entry(1, 1), entry(2, 1)] }
  const options = { node: 1, limits: WIDE_LIMITS, timing: { electionTicks: 10, heartbeatTicks: 1 }, random: (min: number) => min }
  return new Member(options, disk)
}

const append = (previousIndex: number, entries: readonly Entry[]) =>
  ({ kind: 'appendRequest', from: 2, to: 1, term: 2, previousIndex, previousTerm: 1, entries, commit: 0, sequence: 1 }) as const

const heartbeat = (commit: number, commitTerm: number) =>
  ({ kind: 'heartbeatRequest', from: 2, to: 1, term: 2, commit, commitTerm, readRound: 0 }) as const

test('a commit index beyond the log says that this replica has lost what it acknowledged: it stops (R25)', () => {
  assert.throws(() => follower().step(heartbeat(3, 2)), { name: 'LogLost', acknowledged: 3, found: 2 })
  assert.throws(() => follower().step(heartbeat(3, 0)), { name: 'LogLost', acknowledged: 3, found: 2 })
})

test('a conflicting entry at the commit index stops the replica before it is applied (R25, R21)', () => {
  assert.throws(() => follower().step(heartbeat(2, 2)), { name: 'LogLost', acknowledged: 2, found: 2 })
  const member = follower()
  member.step(heartbeat(2, 1))
  assert.equal(member.up.commit, 2)
})

test("a replica told that it has lost acknowledged entries stops, regardless of the message's term (R46)", () => {
  const notified = (index: number, term: number) => ({ kind: 'logLost', from: 2, to: 1, term, index }) as const
  assert.throws(() => follower().step(notified(2, 0)), { name: 'LogLost', acknowledged: 2, found: 2 })
  assert.throws(() => follower().step(notified(9, 7)), { name: 'LogLost', acknowledged: 9, found: 2 })
  const member = follower()
  member.step(notified(1, 7))
  assert.equal(member.up.term, 1, 'what is committed here it holds, and the term is nobody else’s')
})

test('a commit index beyond what a request has verified is not adopted (R21)', () => {
  const member = follower()
  member.step({ ...append(1, []), commit: 2 })
  assert.equal(member.up.commit, 1)
})

test('a replica that has caught up since its start survives the claim that it lost entries', () => {
  const member = follower()
  member.step({ ...append(2, [entry(3, 2)]), commit: 3 })
  assert.equal(member.up.step({ kind: 'logLost', from: 3, to: 1, term: 7, index: 9 }), 'unfoundedLoss')
  assert.equal(member.up.step({ ...heartbeat(9, 7), from: 3, term: 7 }), 'unfoundedLoss')
  assert.deepEqual([member.up.term, member.up.leader, member.up.commit], [2, 2, 3])
})

test("entries that are not contiguous with the request's previous entry are rejected", () => {
  assert.equal(follower().up.step(append(1, [entry(3, 2)])), 'malformed')
})

test('a second leader of a term is rejected (R10)', () => {
  const member = follower()
  member.step(append(1, []))
  assert.equal(member.up.step({ ...append(1, []), from: 3 }), 'secondLeader')
  assert.deepEqual([member.up.leader, member.up.isDiverged], [2, false])
})

test('a leader that contradicts a committed entry is refused, snapshots included, until a compatible leader commits', () => {
  for (const contradiction of [heartbeat(1, 2), { ...append(0, [entry(1, 2)]), previousTerm: 0 }, { ...append(1, []), previousTerm: 2 }]) {
    const core = follower().up
    assert.equal(core.step(heartbeat(0, 0)), undefined)
    assert.equal(core.step(contradiction), 'conflictingLeader')
    assert.equal(core.step(heartbeat(0, 0)), 'conflictingLeader')
    const start = { index: 9, term: 3, conf: confOf([1, 2, 3]) }
    assert.equal(core.step({ kind: 'snapshotOffer', from: 3, to: 1, term: 3, start, formatVersion: 0 }), 'conflictingLeader')
    assert.deepEqual([core.isDiverged, core.leader, core.lastIndex, core.termAt(1)], [true, 0, 2, 1])
    assert.equal(core.step({ ...append(2, [entry(3, 4)]), from: 3, term: 4, commit: 3 }), undefined)
    assert.deepEqual([core.isDiverged, core.leader, core.commit], [false, 3, 3])
  }
})

test('a snapshot from before the replica joined is installed, and the replica is no voter until it applies its addition', () => {
  const member = follower()
  const start = { index: 9, term: 2, conf: confOf([2, 3]) }
  member.step({ kind: 'snapshotOffer', from: 2, to: 1, term: 2, start, formatVersion: 0 })
  assert.deepEqual([member.up.commit, member.up.lastIndex], [9, 9])
  assert.deepEqual(member.up.conf.voters, [2, 3])
})

test('a reply is sent immediately if all earlier state is durable, and otherwise after the pending write (R3)', () => {
  const member = follower()
  member.step(append(1, []))
  member.collect()
  assert.deepEqual(member.sent, [], 'the later term is not durable')
  member.write()
  member.written()
  assert.equal(member.sent.splice(0).length, 1)
  member.step(append(1, []))
  member.collect()
  assert.equal(member.sent.length, 1)
  assert.equal(member.up.hasReady(), false)
})

test('a commit index that arrives during a write gets no write of its own, and is stored with the next entries', () => {
  const member = follower()
  member.step(append(2, [entry(3, 2)]))
  member.write()
  member.step({ ...append(3, []), previousTerm: 2, commit: 3 })
  member.written()
  const ready = member.write()
  assert.deepEqual([ready?.hardState, ready?.entries, ready?.messagesAfterPersist.length], [undefined, [], 1])
  member.written()
  member.step({ ...append(3, [entry(4, 2)]), previousTerm: 2, commit: 3 })
  assert.equal(member.write()?.hardState?.commit, 3)
})
