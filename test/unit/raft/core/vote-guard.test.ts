// SPDX-License-Identifier: Apache-2.0
// When a replica withholds its vote although the candidate's log covers its own: after a torn tail, and while it rejoins.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Entry } from '../../../../src/raft/core/message.ts'
import { GRACE_TIMEOUTS } from '../../../../src/raft/core/vote/vote-guard.ts'
import { confOf, Member, type MemberOptions } from './member.ts'
import { WIDE_LIMITS } from './replica.ts'

const TIMING = { electionTicks: 10, heartbeatTicks: 1 }
const entry = (index: number): Entry => ({ index, term: 1, kind: 'normal', data: Buffer.alloc(0) })

/** Node 1, with one committed entry of term 1. */
function restarted(options: Partial<MemberOptions>, voters = [1, 2, 3]): Member {
  const disk = { hardState: { term: 1, vote: 0, commit: 1 }, start: { index: 0, term: 0, conf: confOf(voters) }, entries: [entry(1)] }
  return new Member({ node: 1, limits: WIDE_LIMITS, timing: TIMING, random: (min) => min, ...options }, disk)
}

function grants(member: Member, from: number, lastIndex: number, kind: 'preVoteRequest' | 'voteRequest' = 'preVoteRequest'): boolean {
  member.step({ kind, from, to: 1, term: 2, lastIndex, lastTerm: 1, transfer: false })
  if (member.write() !== undefined) member.written()
  member.collect()
  return member.sent.splice(0).some((message) => 'granted' in message && message.granted)
}

/** Node 2 replicates and commits a second entry, and dies. */
function catchUp(member: Member): void {
  const request = { previousIndex: 1, previousTerm: 1, entries: [entry(2)], commit: 2, sequence: 1 }
  member.step({ kind: 'appendRequest', from: 2, to: 1, term: 1, ...request })
  member.up.peerExited(2)
}

test('after a torn tail the vote waits for all voters, and goes to the most complete log', () => {
  const member = restarted({ hadTornTail: true })
  assert.equal(grants(member, 2, 1), false)
  assert.equal(grants(member, 3, 5), true)
  assert.equal(grants(member, 2, 1), false)
  assert.equal(grants(member, 2, 1, 'voteRequest'), false)
  member.up.campaign()
  assert.equal(member.up.role, 'follower')
  assert.equal(grants(member, 3, 5, 'voteRequest'), true)
})

test('a voter that stays down delays the vote by the grace period', () => {
  const member = restarted({ hadTornTail: true })
  for (let tick = 1; tick < GRACE_TIMEOUTS * TIMING.electionTicks; tick++) member.up.tick()
  assert.equal(grants(member, 2, 1), false)
  member.up.tick()
  assert.equal(grants(member, 2, 1), true)
})

for (const options of [{ hadTornTail: true }, { rejoinIndex: 2 }])
  test(`with ${JSON.stringify(options)} a replica votes once it has caught up`, () => {
    const member = restarted(options)
    assert.equal(grants(member, 3, 2), false)
    catchUp(member)
    assert.equal(grants(member, 3, 2), true)
  })

test('the only voter campaigns at once after a torn tail, but not while it rejoins', () => {
  const roles = [{ hadTornTail: true }, { rejoinIndex: 2 }].map((options) => {
    const core = restarted(options, [1]).up
    core.tick()
    return core.role
  })
  assert.deepEqual(roles, ['candidate', 'follower'])
})

test('a returning replica ignores claims about what its predecessor acknowledged, but not later ones', () => {
  const core = restarted({ rejoinIndex: 9 }).up
  const envelope = { from: 2, to: 1, term: core.term }
  const { commit } = core
  assert.equal(core.step({ ...envelope, kind: 'logLost', index: 9 }), undefined)
  assert.equal(core.step({ ...envelope, kind: 'heartbeatRequest', commit: 9, commitTerm: 1, readRound: 0 }), undefined)
  assert.equal(core.commit, commit)
  assert.throws(() => core.step({ ...envelope, kind: 'logLost', index: 10 }), { name: 'LogLost' })
})
