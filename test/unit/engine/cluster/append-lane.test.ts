// SPDX-License-Identifier: Apache-2.0
// How a node sends batches to the leader of one log, with scripted leaders.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { AppendOutcome } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { RecordBatch } from '#contract/record/record-batch'
import { AppendLane, type LeaderReply } from '../../../../src/engine/cluster/append-lane.ts'

interface Sent {
  readonly boot: number
  readonly number: number
  readonly lowest: number
  readonly batch: RecordBatch
  readonly answer: (answer: LeaderReply) => void
}

const EMPTY = Buffer.alloc(0)

function batchOf(topic: string): RecordBatch {
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic(topic), 1, 7, 0, -1, EMPTY, EMPTY, 0, 0)
  return builder.build()
}

/** A lane, what it has sent since the last check, and the outcomes by topic. */
function openLane() {
  const withdrawn = new Set<string | undefined>()
  const writer = { boot: 5, incarnation: 1, isWithdrawn: ({ topics }: RecordBatch) => withdrawn.has(topics[0]) }
  let sent: Sent[] = []
  const outcomes: string[] = []
  const lane = new AppendLane(3, writer, (_log, number, batch, answer) => sent.push({ ...number, batch, answer }))
  return {
    lane,
    writer,
    withdrawn,
    outcomes,
    append: (topic: string, nowMs = 0) =>
      lane.append(batchOf(topic), (outcome: AppendOutcome) => outcomes.push(`${topic} ${outcome.kind}`), nowMs),
    taken: () => {
      const taken = sent
      sent = []
      return taken
    },
  }
}

const numbers = (sent: readonly Sent[]): readonly number[] => sent.map(({ number }) => number)
const appended = { kind: 'appended', basePosition: 0 } as const

describe('a lane of appends', () => {
  it('sends nothing before there is a leader, then all in order, eight at a time', () => {
    const { lane, append, taken, outcomes } = openLane()
    for (let at = 1; at <= 10; at++) append(`t${at}`)
    assert.deepEqual(taken(), [])
    lane.resume()
    const first = taken()
    assert.deepEqual(numbers(first), [1, 2, 3, 4, 5, 6, 7, 8])
    first[0]?.answer(appended)
    assert.deepEqual(numbers(taken()), [9])
    assert.deepEqual(outcomes, ['t1 appended'])
  })

  it('resends all unanswered batches to a new leader, with the same sequence numbers and in fresh buffers', () => {
    const { lane, append, taken, outcomes } = openLane()
    lane.resume()
    append('a')
    append('b')
    append('c')
    const first = taken()
    first[0]?.answer(appended)
    first[1]?.answer({ kind: 'refused', reason: 'notLeader' })
    assert.equal(lane.isHeld, true)
    lane.resume()
    const second = taken()
    assert.deepEqual(numbers(second), [2, 3])
    assert.deepEqual(
      second.map(({ lowest }) => lowest),
      [2, 2],
    )
    assert.notEqual(second[0]?.batch.bytes, first[1]?.batch.bytes)
    for (const { answer } of second) answer(appended)
    assert.deepEqual(outcomes, ['a appended', 'b appended', 'c appended'])
    assert.equal(lane.isEmpty, true)
  })

  it('accepts only "stored" replies from a previous leader', () => {
    const { lane, append, taken, outcomes } = openLane()
    lane.resume()
    append('a')
    append('b')
    const first = taken()
    lane.hold()
    lane.resume()
    taken()
    first[0]?.answer(appended)
    first[1]?.answer({ kind: 'rejected', reason: 'busy' })
    assert.deepEqual(outcomes, ['a appended'])
    assert.equal(lane.isHeld, false)
  })

  it('reports a permanent rejection, and the next batch carries the lowest pending sequence number', () => {
    const { lane, append, taken, outcomes } = openLane()
    lane.resume()
    append('a')
    append('b')
    taken()[0]?.answer({ kind: 'rejected', reason: 'too-large' })
    assert.deepEqual(outcomes, ['a rejected'])
    lane.hold()
    lane.resume()
    assert.deepEqual(
      taken().map(({ number, lowest }) => [number, lowest]),
      [[2, 2]],
    )
  })

  it('stores nothing after a batch that a busy leader rejected, since publishers resend all of it', () => {
    const { lane, append, taken, outcomes } = openLane()
    lane.resume()
    for (let at = 1; at <= 10; at++) append(`t${at}`)
    const first = taken()
    first[1]?.answer({ kind: 'rejected', reason: 'busy' })
    assert.deepEqual(
      outcomes,
      [2, 3, 4, 5, 6, 7, 8, 9, 10].map((at) => `t${at} rejected`),
    )
    first[2]?.answer({ kind: 'refused', reason: 'outOfOrder' })
    append('next')
    assert.deepEqual(
      taken().map(({ number, lowest }) => [number, lowest]),
      [[11, 1]],
    )
    first[0]?.answer(appended)
    assert.equal(outcomes.at(-1), 't1 appended')
  })

  it('switches to a new boot epoch once the old one is fully answered, and resends under the original epoch', () => {
    const { lane, writer, append, taken } = openLane()
    const boots = (sent: readonly Sent[]): readonly number[] => sent.map((one) => one.boot)
    lane.resume()
    append('earlier')
    writer.boot = 6
    append('later')
    assert.deepEqual(boots(taken()), [5])
    lane.resume()
    const again = taken()
    assert.deepEqual(boots(again), [5])
    again[0]?.answer(appended)
    assert.deepEqual(boots(taken()), [6])
  })

  it('fails all pending batches when its boot epoch is fenced, and continues under the next', () => {
    const { lane, writer, append, taken, outcomes } = openLane()
    lane.resume()
    append('fenced')
    Object.assign(writer, { boot: 6, incarnation: 2 })
    append('behind')
    taken()[0]?.answer({ kind: 'refused', reason: 'fenced' })
    assert.deepEqual(outcomes, ['fenced unknown', 'behind rejected'])
    append('next')
    assert.deepEqual(numbers(taken()), [3])
  })

  it('sends the batches that a revocation has refused again under the renewed right, unless one is withdrawn', async () => {
    const { lane, writer, withdrawn, append, taken, outcomes } = openLane()
    lane.resume()
    for (const topic of ['bystander', 'moved', 'behind']) append(topic)
    for (const { answer } of taken()) answer({ kind: 'refused', reason: 'fenced' })
    withdrawn.add('moved')
    writer.boot = 6
    lane.resume()
    const again = taken()
    assert.deepEqual(
      again.map(({ boot, number }) => [boot, number]),
      [[6, 1]],
    )
    again[0]?.answer(appended)
    await Promise.resolve()
    assert.deepEqual([outcomes, taken()], [['bystander appended', 'moved unknown', 'behind unknown'], []])
  })

  it('does not send a batch under a renewed right if an earlier leader may have stored it', () => {
    const { lane, writer, append, taken, outcomes } = openLane()
    lane.resume()
    append('a')
    taken()[0]?.answer({ kind: 'lost' })
    writer.boot = 6
    lane.resume()
    const [again] = taken()
    again?.answer({ kind: 'refused', reason: 'fenced' })
    assert.deepEqual([again?.boot, outcomes], [5, ['a unknown']])
  })

  it('fails pending batches together to keep retries in order, and reports "not stored" only for those never sent', () => {
    const { lane, append, taken, outcomes } = openLane()
    lane.resume()
    append('sent', 0)
    taken()
    lane.hold()
    append('unsent', 5)
    append('young', 50)
    lane.expire(0, 60)
    assert.deepEqual(outcomes, [])
    lane.expire(50, 60)
    assert.deepEqual(outcomes, ['sent unknown', 'unsent rejected', 'young rejected'])
    append('next', 60)
    lane.resume()
    assert.deepEqual(numbers(taken()), [4])
  })
})
