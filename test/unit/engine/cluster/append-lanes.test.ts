// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RpcClient } from '#contract/client/rpc'
import { RecordBatchBuilder } from '#contract/record/record-batch'
import { AppendLanes } from '../../../../src/engine/cluster/append-lanes.ts'
import { HandClock } from '../../hand-clock.ts'

/** When a batch was offered to a leader that refuses everything before `servesAtMs`. */
function attemptsUntil(servesAtMs: number): readonly number[] {
  const clock = new HandClock()
  const attemptsMs: number[] = []
  const lanes = new AppendLanes({} as RpcClient, clock, {
    node: 1,
    fences: { boot: 1, areTakenBy: () => true, hand: () => undefined },
    leaderOf: () => 1,
    replicaOf: () => ({
      appendNumbered: (_number, _batch, done) => {
        attemptsMs.push(clock.nowMs)
        const isRefused = clock.nowMs < servesAtMs
        clock.after(0, () => done(isRefused ? { kind: 'refused', reason: 'notLeader' } : { kind: 'appended', basePosition: 0 }))
      },
    }),
  })
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('a'), 1, 7, 0, -1, Buffer.alloc(0), Buffer.alloc(0), 0, 0)
  lanes.append(3, builder.build(), () => undefined)
  clock.pass(1_000)
  return attemptsMs
}

test('a batch that is refused during a change of the leader is offered again within milliseconds', () => {
  assert.deepEqual(attemptsUntil(2), [0, 1, 3])
})

test('a leader that goes on refusing is asked every 20 ms', () => {
  assert.deepEqual(attemptsUntil(100).slice(-4), [40, 60, 80, 100])
})
