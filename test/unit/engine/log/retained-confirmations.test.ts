// SPDX-License-Identifier: Apache-2.0
// When a replica that does not lead asks the leader whether retained values are in the metadata.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import { RetainedView } from '../../../../src/engine/log/retained-view.ts'
import { awaitRetainedForPeer } from '../../../../src/engine/read/log-reader.ts'
import { batchOf, FakeMeta, ManualClock, settled } from '../engine-node.ts'

/** Sets up a replica that starts with `end` records, of which those before `watermark` are known to be in the metadata. */
function follower(watermark = 0, end = 0) {
  const ports = { clock: new ManualClock(), logger: { log: () => {}, scope: () => assert.fail('a scope') }, crash: assert.ifError }
  const view = new RetainedView(1, new FakeMeta(), ports as never, () => assert.fail('a follower reads nothing again'))
  view.restore(watermark, end)
  const asked: { position: number; answer: (isConfirmed: boolean | Promise<boolean>) => void }[] = []
  const ask = (position: number): Promise<boolean> => new Promise((answer) => asked.push({ position, answer }))
  let logEnd = end
  const apply = (count: number, retain: boolean): void => {
    const batch = batchOf(Array.from({ length: count }, () => ({ topic: 'a', retain })))
    batch.stamp(logEnd, 0, 1)
    logEnd += count
    if (batch.hasRetained) view.add(batch)
  }
  const subscribe = (position = logEnd): { isDone: boolean; done: Promise<void> } => {
    const waiting = { isDone: false, done: view.confirmations.until(position, logEnd, ask) }
    waiting.done.then(
      () => Object.assign(waiting, { isDone: true }),
      () => {},
    )
    return waiting
  }
  return { view, ask, asked, apply, subscribe, positions: () => asked.map(({ position }) => position) }
}

test('a log without retained records needs no confirmation', async () => {
  const { apply, subscribe, positions } = follower()
  apply(100, false)
  await subscribe().done
  assert.deepEqual(positions(), [])
})

test('subscriptions after a retained record share one confirmation, and later ones need none', async () => {
  const { apply, subscribe, asked, positions } = follower()
  apply(2, true)
  const first = subscribe()
  apply(5, false)
  const second = subscribe()
  await settled()
  assert.deepEqual([first.isDone, second.isDone], [false, false])
  asked[0]?.answer(true)
  await Promise.all([first.done, second.done, subscribe().done])
  assert.deepEqual(positions(), [2])
})

test('a confirmation does not cover a retained record that arrived later', async () => {
  const { apply, subscribe, asked, positions } = follower()
  apply(1, true)
  const first = subscribe()
  apply(1, true)
  const second = subscribe()
  asked[0]?.answer(true)
  await first.done
  const third = subscribe()
  await settled()
  assert.deepEqual([second.isDone, third.isDone], [false, false])
  asked[1]?.answer(true)
  await Promise.all([second.done, third.done])
  assert.deepEqual(positions(), [1, 2])
})

test('records from before the replica started, or not yet replicated, are treated as possibly retained', () => {
  const { subscribe, positions } = follower(10, 50)
  subscribe(10)
  subscribe(50)
  subscribe(70)
  assert.deepEqual(positions(), [50, 70])
})

test('the watermark that the leader logs also counts as a confirmation', async () => {
  const { view, apply, subscribe, positions } = follower()
  apply(3, true)
  view.applyMark(3)
  await subscribe().done
  assert.deepEqual(positions(), [])
})

test('the next subscription retries a refused or failed confirmation', async () => {
  const { apply, subscribe, asked, positions } = follower()
  apply(1, true)
  const unanswered = subscribe()
  asked[0]?.answer(false)
  await unanswered.done
  const failed = subscribe()
  asked[1]?.answer(Promise.reject(new Error('stopping')))
  await assert.rejects(failed.done, /stopping/)
  subscribe()
  assert.deepEqual(positions(), [1, 1, 1])
})

test('a leader confirms nothing of records that it has not applied yet', async () => {
  const { view } = follower(5, 5)
  view.onLeader(5)
  const leader = { leading: true, isHeld: false, machine: { log: 1, end: 5, retained: view } } as never
  await awaitRetainedForPeer(leader, 5)
  await assert.rejects(awaitRetainedForPeer(leader, 6), { code: ERROR_CODES.notReady })
})

test('a follower advances its watermark without a mark, but never past an unconfirmed retained record', async () => {
  const { view, ask, asked, apply, positions } = follower()
  apply(10, false)
  await view.advance(10, ask)
  assert.deepEqual([view.upTo(10), positions()], [10, []])

  apply(2, true)
  const unanswered = view.advance(12, ask)
  asked[0]?.answer(false)
  await unanswered
  assert.equal(view.upTo(12), 10)

  const answered = view.advance(12, ask)
  apply(3, true)
  asked[1]?.answer(true)
  await answered
  assert.deepEqual([view.upTo(15), positions()], [12, [12, 12]])
})

test('a subscription to one topic asks only if an unconfirmed batch names it, or the topics are not known', async () => {
  const isAsked = ({ view, ask, asked }: ReturnType<typeof follower>, topic: string, end: number): boolean => {
    void view.confirmations.until(end, end, ask, topic)
    return asked.length > 0
  }
  const [named, restarted, crowded] = [follower(), follower(0, 5), follower()]
  for (const { apply } of [named, restarted, crowded]) apply(1, true)
  for (let end = 2; end < 2000; end++) crowded.view.confirmations.markUnconfirmed(end, [`status/${end}`])
  assert.deepEqual(
    [isAsked(named, 'b', 1), isAsked(named, 'a', 1), isAsked(restarted, 'b', 6), isAsked(crowded, 'a', 2000)],
    [false, true, true, true],
  )
})
