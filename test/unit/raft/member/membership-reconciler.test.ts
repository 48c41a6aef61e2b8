// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { changedConf } from '../../../../src/raft/core/conf-change.ts'
import type { ConfState } from '../../../../src/raft/core/message.ts'
import { changeTowards } from '../../../../src/raft/member/membership-reconciler.ts'

const conf = (voters: readonly number[], learners: readonly number[] = []): ConfState => ({
  voters,
  learners,
  outgoing: [],
  learnersNext: [],
})

/** Runs all reconciliation steps to completion. The leader is always a voter. */
function match(guide: ConfState, from: ConfState, votesMax = 3, down: readonly number[] = []): ConfState {
  let now = from
  for (let step = 0; step < 10; step++) {
    const leader = now.voters.find((node) => !down.includes(node)) ?? 0
    const followers = [...guide.voters, ...guide.learners]
    const change = changeTowards(now, { candidates: guide.voters, votesMax, followers, leader, isReady: (node) => !down.includes(node) })
    if (change.length === 0) return now
    const next = changedConf(now, change)
    assert.ok(next, `a step that can be made: ${JSON.stringify(change)}`)
    now = next.outgoing.length > 0 ? (changedConf(next, []) as ConfState) : next
  }
  throw new Error('no end')
}

const CASES: readonly (readonly [name: string, guide: ConfState, from: ConfState, to: ConfState])[] = [
  ['nothing is to be done', conf([1, 2, 3]), conf([1, 2, 3]), conf([1, 2, 3])],
  ['a node joins', conf([1, 2, 3], [4]), conf([1, 2, 3]), conf([1, 2, 3], [4])],
  ['a node that was alone gets company', conf([1, 2, 3]), conf([1]), conf([1, 2, 3])],
  ['a voter is replaced', conf([1, 2, 4]), conf([1, 2, 3], [4]), conf([1, 2, 4])],
  ['three of five vote', conf([1, 2, 3, 4, 5]), conf([1, 2, 3]), conf([1, 2, 3], [4, 5])],
  ['all voters are others now', conf([4, 5, 6]), conf([1, 2, 3]), conf([4, 5, 6])],
  ['five have voted, and three are to', conf([1, 2, 3, 4, 5]), conf([1, 2, 3, 4, 5]), conf([1, 2, 3], [4, 5])],
]
for (const [name, guide, from, to] of CASES)
  test(`${name}: the group's membership converges`, () => assert.deepEqual(match(guide, from), to))

test('a sole voter is removed only after another replica is promoted', () => {
  assert.deepEqual(match(conf([1, 2], [3]), conf([3], [1, 2]), 1), conf([1], [2, 3]))
  assert.deepEqual(match(conf([1, 2, 3]), conf([2], [1, 3]), 5), conf([1, 2, 3]))
})

test('a replica that is down is not promoted, and no voter needed meanwhile is demoted', () => {
  assert.deepEqual(match(conf([1, 2, 3]), conf([1], [2, 3]), 3, [3]), conf([1], [2, 3]), 'not two, of whom either one stops the other')
  assert.deepEqual(match(conf([1, 2, 3, 4]), conf([1, 2, 3], [4]), 3, [2]), conf([1, 2, 3], [4]))
  assert.deepEqual(match(conf([1, 2, 4], [3]), conf([1, 2, 3], [4]), 3, [2, 4]), conf([1, 2, 3], [4]))
  assert.deepEqual(match(conf([1, 2, 4], [3]), conf([1, 2, 3], [4]), 3, [2]), conf([1, 2, 4], [3]))
})

test('no step is taken during a membership change', () => {
  const target = { votesMax: 3, leader: 1, isReady: () => true, candidates: [1, 2, 4], followers: [] }
  assert.deepEqual(changeTowards({ ...conf([1, 2, 4]), outgoing: [1, 2, 3] }, target), [])
})

test('a preferred replica replaces a voter once it has caught up, but never the leader', () => {
  const target = { votesMax: 3, candidates: [2, 3, 4, 1], followers: [] }
  const step = (from: ConfState, leader: number, ready = [1, 2, 3, 4]): ConfState | undefined =>
    changedConf(from, changeTowards(from, { ...target, leader, isReady: (node) => ready.includes(node) }))
  assert.deepEqual(step(conf([1, 2, 3]), 2), conf([1, 2, 3], [4]), 'it learns first')
  assert.equal(step(conf([1, 2, 3], [4]), 2, [1, 2, 3]), undefined)
  assert.equal(step(conf([1, 2, 3], [4]), 1), undefined, 'the leader is to hand over first')
  const joint = step(conf([1, 2, 3], [4]), 2) as ConfState
  assert.deepEqual(changedConf(joint, []), conf([2, 3, 4]), 'a node that is no follower has nothing any more')
})

test('the preferred leader is promoted while the departing leader is still a voter', () => {
  const from = conf([1, 2, 3], [4])
  const change = changeTowards(from, { votesMax: 3, candidates: [4, 1, 2, 3], followers: [1, 2, 3, 4], leader: 3, isReady: () => true })
  assert.deepEqual(changedConf(changedConf(from, change) as ConfState, []), conf([1, 3, 4], [2]))
})

test('a departing replica keeps its vote until it is replaced, and its data until all others are ready', () => {
  const target = { votesMax: 3, candidates: [1, 2, 4], followers: [1, 2, 4], departing: [3], leader: 1 }
  const step = (from: ConfState, ready: readonly number[]): readonly string[] =>
    changeTowards(from, { ...target, isReady: (node) => ready.includes(node) }).map(({ kind, node }) => `${kind} ${node}`)
  assert.deepEqual(step(conf([1, 2, 3], [4]), [1, 2]), [])
  assert.deepEqual(step(conf([1, 2, 3], [4]), [1, 2, 4]), ['addVoter 4', 'addLearner 3'])
  assert.deepEqual(step(conf([1, 2, 4], [3]), [1, 3, 4]), [])
  assert.deepEqual(step(conf([1, 2, 4], [3]), [1, 2, 4]), ['remove 3'])
})
