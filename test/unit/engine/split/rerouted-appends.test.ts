// SPDX-License-Identifier: Apache-2.0
// The rerouting stage above logs whose outcomes a test decides.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import { MOVED } from '../../../../src/engine/log/append/moved-topics.ts'
import { ReroutedAppends } from '../../../../src/engine/split/rerouted-appends.ts'
import { batchOf, ManualClock, settled } from '../engine-node.ts'

const [PARENT, CHILD] = [0, 1]
const BUSY = { kind: 'rejected', reason: 'busy' } as const
const addressOf = (index: LogId) => ({ storage: 'segment', set: undefined, index }) as const

/** Topics that start with 'm' move. A payload equals its topic. */
class Stage {
  readonly clock = new ManualClock()
  readonly sent: string[] = []
  readonly outcomes = new Map<string, AppendOutcome>()
  readonly #pending: ((outcome: AppendOutcome) => void)[] = []
  #isRouted = false
  readonly appends = new ReroutedAppends(
    { clock: this.clock, probe: { reached: () => {}, fault: () => false } },
    {
      routes: { initialCount: 1, addressOf: ({ id }) => addressOf(id) },
      describe: (id) => ({ id, storage: 'segment', model: 'shared' }),
      successorOf: (log, topic) => (this.#isRouted && topic.startsWith('m') ? CHILD : log),
      append: (log, batch, done) => {
        const cursor = new RecordCursor()
        const payloads: string[] = []
        for (cursor.reset(batch); cursor.next(); ) payloads.push(batch.bytes.toString('utf8', cursor.payloadStart, cursor.end))
        this.sent.push(`${log}: ${payloads.join(' ')}`)
        this.#pending.push(done)
      },
    },
  )

  append(log: LogId, topics: string): void {
    const batch = batchOf(topics.split(' ').map((topic) => ({ topic, payload: topic })))
    this.appends.append(log, batch, (outcome) => this.outcomes.set(topics, outcome))
  }

  route(): void {
    this.#isRouted = true
    this.appends.onRouted(addressOf(PARENT), CHILD)
    this.appends.releaseAll()
  }

  /** Answers the oldest batches. */
  async answer(...outcomes: readonly (AppendOutcome | number)[]): Promise<void> {
    for (const outcome of outcomes)
      this.#pending.shift()?.(typeof outcome === 'number' ? { kind: 'appended', basePosition: outcome } : outcome)
    await settled()
  }
}

test('a moved batch waits for the route, and is then divided ahead of later ones', async () => {
  const stage = new Stage()
  stage.append(PARENT, 'm1 s1 m2')
  await stage.answer(MOVED)
  stage.append(PARENT, 's2')
  assert.deepEqual(stage.sent, ['0: m1 s1 m2'])

  stage.route()
  stage.append(CHILD, 'm3')
  await stage.answer(0, 50)

  assert.deepEqual(stage.sent.slice(1), ['1: m1 m2', '0: s1', '0: s2', '1: m3'])
  assert.deepEqual([...stage.outcomes], [['m1 s1 m2', { kind: 'appended', basePosition: 0, positions: [0, 50, 1] }]])
})

test('a batch for the child waits for the outcome of an earlier one at the parent', async () => {
  for (const [outcome, expected] of [
    [7, ['1: m2']],
    [MOVED, ['1: m1', '1: m2']],
    [{ kind: 'unknown' }, []],
  ] as const) {
    const stage = new Stage()
    stage.append(PARENT, 'm1')
    stage.route()
    stage.append(CHILD, 'm2')
    assert.equal(stage.sent.length, 1)

    await stage.answer(outcome)

    assert.deepEqual(stage.sent.slice(1), expected)
    assert.deepEqual(stage.outcomes.get('m2'), expected.length === 0 ? BUSY : undefined)
  }
})

test('a divided batch of which one part fails has an unknown outcome', async () => {
  const stage = new Stage()
  stage.append(PARENT, 'm1 s1')
  stage.route()
  await stage.answer(MOVED, BUSY, 3)
  assert.deepEqual([...stage.outcomes.values()], [{ kind: 'unknown' }])
})

test('held batches are rejected when the split takes too long, and the stripe is tried again', async () => {
  const stage = new Stage()
  stage.append(PARENT, 'm1')
  await stage.answer(MOVED)
  stage.append(PARENT, 's1')
  await stage.clock.pass(10_000)
  stage.append(PARENT, 's2')
  assert.deepEqual([...stage.outcomes.values()], [BUSY, BUSY])
  assert.deepEqual(stage.sent, ['0: m1', '0: s2'])
})

test('an abandoned batch is not rerouted', async () => {
  const stage = new Stage()
  stage.append(PARENT, 'm1')
  stage.appends.abandon(() => true)
  await stage.answer(MOVED)
  stage.route()
  assert.deepEqual([stage.sent, [...stage.outcomes.values()]], [['0: m1'], [BUSY]])
})
