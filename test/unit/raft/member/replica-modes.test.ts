// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfState } from '../../../../src/raft/core/message.ts'
import { type ModeTarget, nextModeChange, type ReplicaMode } from '../../../../src/raft/member/replica-modes.ts'

const conf = (voters: readonly number[], learners: readonly number[] = []): ConfState => ({
  voters,
  learners,
  outgoing: [],
  learnersNext: [],
})

interface Standing {
  readonly newest?: readonly number[]
  readonly filling?: readonly number[]
  readonly away?: readonly number[]
  readonly early?: readonly number[]
}

/** Nodes 1 to 3 are to keep everything. */
function target(partialReplicas: readonly number[], { newest = [], filling = [], away = [], early = [] }: Standing = {}): ModeTarget {
  const modeOf = (node: number): ReplicaMode => (newest.includes(node) ? 'newest' : filling.includes(node) ? 'filling' : 'whole')
  return {
    fullReplicas: [1, 2, 3],
    partialReplicas,
    modeOf,
    isReady: (node) => !away.includes(node) && modeOf(node) === 'whole',
    isSpare: (node) => !away.includes(node) && !early.includes(node),
  }
}

const MEMBERS = conf([1, 2, 3], [4, 5])

test('a replica that nobody needs whole lets go of what it has, one after the other, when it has waited', () => {
  assert.deepEqual(nextModeChange(MEMBERS, target([4, 5])), { node: 4, mode: 'newest' })
  assert.deepEqual(nextModeChange(MEMBERS, target([4, 5], { newest: [4] })), { node: 5, mode: 'newest' })
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { newest: [4, 5] })), undefined)
  assert.equal(nextModeChange(MEMBERS, target([4], { early: [4] })), undefined)
})

test('nothing is let go of while one of those who are to have it is away, or lacks any of it', () => {
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { away: [2] })), undefined)
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { filling: [3] })), undefined)
  assert.equal(nextModeChange({ ...MEMBERS, outgoing: [1, 2, 4] }, target([4, 5])), undefined)
})

test('a voter never lets go', () => {
  assert.equal(nextModeChange(conf([1, 2, 4], [3]), target([4])), undefined)
})

test('whoever is to have all gets what it lacks first', () => {
  assert.deepEqual(nextModeChange(conf([1, 2, 4], [3]), target([4, 5], { newest: [3] })), { node: 3, mode: 'filling' })
})

test('a node that comes gets older records only if it is to keep them', () => {
  assert.deepEqual(nextModeChange(conf([1, 2, 3]), target([4], { away: [2] })), { node: 4, mode: 'newest' })
  assert.equal(nextModeChange(conf([1, 2]), target([])), undefined)
})
