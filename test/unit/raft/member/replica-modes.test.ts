// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfState } from '../../../../src/raft/core/message.ts'
import { type ModeTarget, nextModeChange, nextRebuildStep, type ReplicaMode } from '../../../../src/raft/member/replica-modes.ts'

const conf = (voters: readonly number[], learners: readonly number[] = []): ConfState => ({
  voters,
  learners,
  outgoing: [],
  learnersNext: [],
})

interface ReplicaStates {
  readonly partial?: readonly number[]
  readonly backfilling?: readonly number[]
  readonly down?: readonly number[]
  readonly early?: readonly number[]
}

/** Nodes 1 to 3 are assigned full replicas. */
function target(
  partialReplicas: readonly number[],
  { partial = [], backfilling = [], down = [], early = [] }: ReplicaStates = {},
): ModeTarget {
  const modeOf = (node: number): ReplicaMode => (partial.includes(node) ? 'partial' : backfilling.includes(node) ? 'backfilling' : 'full')
  return {
    fullReplicas: [1, 2, 3],
    partialReplicas,
    modeOf,
    isReady: (node) => !down.includes(node) && modeOf(node) === 'full',
    isSpare: (node) => !down.includes(node) && !early.includes(node),
  }
}

const MEMBERS = conf([1, 2, 3], [4, 5])

test('surplus full replicas become partial one at a time, after a delay', () => {
  assert.deepEqual(nextModeChange(MEMBERS, target([4, 5])), { node: 4, mode: 'partial' })
  assert.deepEqual(nextModeChange(MEMBERS, target([4, 5], { partial: [4] })), { node: 5, mode: 'partial' })
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { partial: [4, 5] })), undefined)
  assert.equal(nextModeChange(MEMBERS, target([4], { early: [4] })), undefined)
})

test('no replica becomes partial while an assigned full replica is down or incomplete', () => {
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { down: [2] })), undefined)
  assert.equal(nextModeChange(MEMBERS, target([4, 5], { backfilling: [3] })), undefined)
  assert.equal(nextModeChange({ ...MEMBERS, outgoing: [1, 2, 4] }, target([4, 5])), undefined)
})

test('a voter never becomes partial', () => {
  assert.equal(nextModeChange(conf([1, 2, 4], [3]), target([4])), undefined)
})

test('assigned full replicas are backfilled first', () => {
  assert.deepEqual(nextModeChange(conf([1, 2, 4], [3]), target([4, 5], { partial: [3] })), { node: 3, mode: 'backfilling' })
})

test('a joining node is backfilled only if it is assigned a full replica', () => {
  assert.deepEqual(nextModeChange(conf([1, 2, 3]), target([4], { down: [2] })), { node: 4, mode: 'partial' })
  assert.equal(nextModeChange(conf([1, 2]), target([])), undefined)
})

test('a replica without space for a snapshot gives up its vote, if the others are a quorum, and then its records', () => {
  const step = (state: ConfState, states: ReplicaStates) => nextRebuildStep(state, 3, target([], states))
  assert.deepEqual(step(conf([1, 2, 3]), { down: [3] }), { change: [{ kind: 'addLearner', node: 3 }] })
  assert.equal(step(conf([1, 2, 3]), { down: [2, 3] }), undefined)
  assert.deepEqual(step(conf([1, 2], [3]), { down: [3] }), { node: 3, mode: 'partial' })
  assert.deepEqual(step(conf([1, 2], [3]), { backfilling: [3] }), { node: 3, mode: 'partial' })
  assert.equal(step(conf([1, 2], [3]), { partial: [3] }), 'wait')
})
