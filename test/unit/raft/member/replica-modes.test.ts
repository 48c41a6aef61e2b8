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

interface ReplicaStates {
  readonly newest?: readonly number[]
  readonly filling?: readonly number[]
  readonly down?: readonly number[]
  readonly early?: readonly number[]
}

/** Nodes 1 to 3 are assigned full replicas. */
function target(partialReplicas: readonly number[], { newest = [], filling = [], down = [], early = [] }: ReplicaStates = {}): ModeTarget {
  const modeOf = (node: number): ReplicaMode => (newest.includes(node) ? 'newest' : filling.includes(node) ? 'filling' : 'whole')
  return {
    fullReplicas: [1, 2, 3],
    partialReplicas,
    modeOf,
    isReady: (node) => !down.includes(node) && modeOf(node) === 'whole',
    isSpare: (node) => !down.includes(node) && !early.includes(node),
  }
}

const MEMBERS = conf([1, 2, 3], [4, 5])

test('surplus full replicas become partial one at a time, after a delay', () => {
  assert.deepEqual(nextModeChange(MEMBERS, target([4, 5])), { node: 4, mode: 'newest' })
  assert.deepEqual(nextModeChange(MEMBERS, target([4, 5], { newest: [4] })), { node: 5, mode: 'newest' })
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { newest: [4, 5] })), undefined)
  assert.equal(nextModeChange(MEMBERS, target([4], { early: [4] })), undefined)
})

test('no replica becomes partial while an assigned full replica is down or incomplete', () => {
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { down: [2] })), undefined)
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { filling: [3] })), undefined)
  assert.equal(nextModeChange({ ...MEMBERS, outgoing: [1, 2, 4] }, target([4, 5])), undefined)
})

test('a voter never becomes partial', () => {
  assert.equal(nextModeChange(conf([1, 2, 4], [3]), target([4])), undefined)
})

test('assigned full replicas are backfilled first', () => {
  assert.deepEqual(nextModeChange(conf([1, 2, 4], [3]), target([4, 5], { newest: [3] })), { node: 3, mode: 'filling' })
})

test('a joining node is backfilled only if it is assigned a full replica', () => {
  assert.deepEqual(nextModeChange(conf([1, 2, 3]), target([4], { down: [2] })), { node: 4, mode: 'newest' })
  assert.equal(nextModeChange(conf([1, 2]), target([])), undefined)
})
