// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Election } from '../../../../src/raft/core/vote/election.ts'

const THREE = { incoming: [1, 2, 3], outgoing: [] }

test('a campaign opens a term with a vote for itself, and without a leader', () => {
  const election = new Election(1, 4, 2, () => 10)
  election.campaign()
  assert.deepEqual([election.role, election.term, election.vote, election.leader], ['candidate', 5, 1, 0])
})

test('a majority of votes wins', () => {
  const election = new Election(1, 0, 0, () => 10)
  election.campaign()
  assert.equal(election.count(1, true, THREE), 'pending')
  assert.equal(election.count(2, true, THREE), 'won')
  election.lead()
  assert.deepEqual([election.role, election.leader], ['leader', 1])
})

test('a vote that arrives twice counts once', () => {
  const election = new Election(1, 0, 0, () => 10)
  election.campaign()
  assert.equal(election.count(2, true, THREE), 'pending')
  assert.equal(election.count(2, true, THREE), 'pending')
  assert.equal(election.count(2, false, THREE), 'pending')
})

test('votes of one term do not count in the next', () => {
  const election = new Election(1, 0, 0, () => 10)
  election.campaign()
  election.count(2, true, THREE)
  election.campaign()
  assert.equal(election.term, 2)
  assert.equal(election.count(1, true, THREE), 'pending')
})

test('a later term deposes the leader and resets the vote (R12)', () => {
  const election = new Election(1, 0, 0, () => 10)
  election.campaign()
  election.count(1, true, { incoming: [1], outgoing: [] })
  election.lead()
  election.follow(7)
  assert.deepEqual([election.role, election.term, election.vote, election.leader], ['follower', 7, 0, 0])
})

test('terms never go back, and roles change only as they may (R10)', () => {
  const election = new Election(1, 3, 0, () => 10)
  assert.throws(() => election.follow(3), /only later terms/)
  assert.throws(() => election.lead(), /only a candidate/)
  assert.throws(() => election.count(1, true, THREE), /only a candidate/)
})

/** Counts the ticks until the election timeout. */
function ticksToTimeout(election: Election): number {
  let ticks = 0
  for (; !election.isTimedOut; ticks++) election.tick()
  return ticks
}

test('terms that pass without a leader double the timeout up to a limit, and a leader ends that', () => {
  const election = new Election(
    1,
    0,
    0,
    () => 10,
    () => 4,
  )
  const timeouts = [1, 2, 3, 4].map(() => {
    election.campaign()
    return ticksToTimeout(election)
  })
  election.acceptLeader(2)
  assert.deepEqual([...timeouts, ticksToTimeout(election)], [10, 20, 40, 40, 10])
})

test('the shortened timeout after a leader loss ends with a vote for another node, or with a new leader', () => {
  for (const end of [(election: Election) => election.grant(3), (election: Election) => election.acceptLeader(3)]) {
    const election = new Election(1, 1, 0, () => 10)
    election.acceptLeader(2)
    election.loseLeader(2)
    election.follow(2)
    end(election)
    assert.equal(ticksToTimeout(election), 10)
  }
})
