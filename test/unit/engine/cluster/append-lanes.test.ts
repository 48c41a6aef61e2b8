// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE } from '#contract/record/record-batch'
import { AppendLanes } from '../../../../src/engine/cluster/append-lanes.ts'
import { Fences } from '../../../../src/engine/cluster/fences.ts'
import type { Fence } from '../../../../src/engine/log/append/append-number.ts'
import { HandClock } from '../../hand-clock.ts'
import { settled } from '../manual-group.ts'
import { FIXED_INCARNATIONS, FIXED_WRITER } from './fixed-writer.ts'

/** Returns the times at which a batch was sent to a leader that rejects everything before `servesAtMs`. */
function attemptsUntil(servesAtMs: number): readonly number[] {
  const clock = new HandClock()
  const attemptsMs: number[] = []
  const lanes = new AppendLanes({} as RpcClient, clock, {
    whenForwarded: (_topics, done) => done(),
    node: 1,
    fences: { ...FIXED_WRITER, areAcceptedBy: () => true, sendTo: () => undefined },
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

test('a leader that keeps rejecting is retried every 20 ms', () => {
  assert.deepEqual(attemptsUntil(100).slice(-4), [40, 60, 80, 100])
})

/** Node 1 of three, which leads log 3 and commits immediately. The test answers its fence requests. */
function openFencedLanes() {
  const clock = new HandClock()
  const fenced = new Map<number, number>()
  const asked: { readonly fences: readonly Fence[]; readonly resolve: () => void; readonly reject: (error: Error) => void }[] = []
  const stored: string[] = []
  let tell = (): void => {}
  const watch = (onFenced: () => void): void => {
    tell = onFenced
  }
  const fences: Fences = new Fences({
    incarnations: {
      ...FIXED_INCARNATIONS,
      watch,
      generations: { ...FIXED_INCARNATIONS.generations, lowestOf: (node) => (fenced.get(node) ?? 0) + 1 },
    },
    members: () => [1, 2, 3],
    send: (_leader, _log, fences) => new Promise((resolve, reject) => asked.push({ fences, resolve, reject })),
    onChange: () => lanes.fenced(),
  })
  const lanes = new AppendLanes({} as RpcClient, clock, {
    whenForwarded: (_topics, done) => done(),
    node: 1,
    fences,
    leaderOf: () => 1,
    replicaOf: () => ({
      appendNumbered: (_number, { topics }, done) => {
        stored.push(...topics)
        queueMicrotask(() => done({ kind: 'appended', basePosition: 0 }))
      },
    }),
  })
  const append = async (topic: string, attributes: number): Promise<void> => {
    const builder = new RecordBatchBuilder()
    builder.append(builder.topic(topic), attributes, 7, 0, 9, Buffer.alloc(0), Buffer.alloc(0), 0, 0)
    lanes.append(3, builder.build(), () => undefined)
    await settled()
  }
  const fence = (node: number): void => {
    fenced.set(node, 1)
    tell()
  }
  return { clock, fences, asked, stored, append, fence }
}

test('batches wait until the log has applied all fences, including those added meanwhile', async () => {
  const { clock, fences, asked, stored, append, fence } = openFencedLanes()
  await append('before', 1)
  fence(2)
  fence(70_000)
  await append('plain', 1)
  await append('will', ATTRIBUTE.sequence)
  await append('behind', 1)
  assert.deepEqual(asked[0]?.fences, [{ node: 2, boot: fences.boot + 1 }])
  asked[0]?.reject(new PlatformError(ERROR_CODES.notLeader, 'not yet'))
  await settled()
  clock.pass(20)
  fence(3)
  asked[1]?.resolve()
  await settled()
  assert.deepEqual(stored, ['before'])
  assert.equal(asked[2]?.fences.length, 2)
  asked[2]?.resolve()
  await settled()
  await append('next will', ATTRIBUTE.sequence)
  assert.deepEqual([stored, asked.length], [['before', 'plain', 'will', 'behind', 'next will'], 3])
})

/** A leader that holds every batch until `commit`, and that the lanes stop seeing while `leader.node` is 0. */
function openStalledLanes() {
  const clock = new HandClock()
  const leader = { node: 1 }
  const proposed = new Map<number, () => void>()
  const outcomes: string[] = []
  const lanes = new AppendLanes({} as RpcClient, clock, {
    whenForwarded: (_topics, done) => done(),
    node: 1,
    fences: { ...FIXED_WRITER, areAcceptedBy: () => true, sendTo: () => undefined },
    leaderOf: () => leader.node,
    replicaOf: () => ({
      appendNumbered: ({ number }, _batch, done) => void proposed.set(number, () => done({ kind: 'appended', basePosition: number })),
    }),
  })
  const append = (topic: string, appendTimeoutMs = 0): void => {
    const builder = new RecordBatchBuilder()
    builder.append(builder.topic(topic), 1, 7, 0, -1, Buffer.alloc(0), Buffer.alloc(0), 0, 0)
    lanes.append(3, Object.assign(builder.build(), { appendTimeoutMs }), ({ kind }) => outcomes.push(`${topic} ${kind}`))
  }
  const commit = (): readonly number[] => {
    for (const reply of proposed.values()) reply()
    return [...proposed.keys()]
  }
  return { clock, leader, outcomes, append, commit }
}

test('a batch waits a minute for a slow leader, and ten seconds for a missing one', () => {
  const cases = [
    { node: 1, stallMs: 59_000, expected: 'a appended' },
    { node: 1, stallMs: 61_000, expected: 'a unknown' },
    { node: 0, stallMs: 11_000, expected: 'a unknown' },
  ]
  for (const { node, stallMs, expected } of cases) {
    const { clock, leader, outcomes, append, commit } = openStalledLanes()
    append('a')
    leader.node = node
    clock.pass(stallMs)
    commit()
    assert.deepEqual(outcomes, [expected])
  }
})

test("a sent batch waits for a leader until its producer's timeout, while unsent ones are rejected and leave no gap", () => {
  const { clock, leader, outcomes, append, commit } = openStalledLanes()
  append('impatient', 5_000)
  append('patient', 30_000)
  leader.node = 0
  clock.pass(100)
  append('unsent', 30_000)
  clock.pass(25_000)
  assert.deepEqual(outcomes.splice(0), ['unsent rejected'])
  append('next', 30_000)
  leader.node = 1
  clock.pass(100)
  assert.deepEqual(commit(), [1, 2, 3])
  assert.deepEqual(outcomes.splice(0), ['impatient appended', 'patient appended', 'next appended'])

  append('late', 30_000)
  leader.node = 0
  clock.pass(30_100)
  assert.deepEqual(outcomes, ['late unknown'])
})
