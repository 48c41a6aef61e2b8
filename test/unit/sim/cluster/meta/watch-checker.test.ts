// SPDX-License-Identifier: Apache-2.0
// The watch checker detects every violation of the watch guarantees (T13).
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { KvEvent, KvItem, KvWatchMessage } from '#contract/client/kv-client'
import { WatchBroken, WatchChecker, type WatchScope } from '../../../../sim/cluster/meta/watch-checker.ts'

const ALL: WatchScope = { prefix: undefined, previousValues: true }

const item = (key: string, value: number, modRevision: number, before?: KvItem): KvItem => ({
  key: Buffer.from(key),
  value: Buffer.from(String(value)),
  createRevision: before?.createRevision ?? modRevision,
  modRevision,
  version: (before?.version ?? 0) + 1,
})

const put = (after: KvItem, previous?: KvItem): KvEvent => ({ kind: 'put', item: after, previous })
const eventsAt = (revision: number, ...events: KvEvent[]): KvWatchMessage => ({ kind: 'events', revision, events })
const progress = (revision: number): KvWatchMessage => ({ kind: 'progress', revision })

const A1 = item('a', 1, 1)
const B2 = item('b', 2, 2)
const A3 = item('a', 3, 3, A1)
const HISTORY = [eventsAt(1, put(A1)), eventsAt(2, put(B2)), eventsAt(3, put(A3, A1), put(item('b', 4, 3, B2), B2))]

/** Checks the history against a second watch that received different events. */
function check(scope: WatchScope, messages: readonly KvWatchMessage[]): void {
  const checker = new WatchChecker()
  const first = checker.watch('first', ALL, 1)
  for (const message of [progress(0), ...HISTORY]) first.tell(message)
  const second = checker.watch('second', scope, 1)
  for (const message of messages) second.tell(message)
  checker.check()
}

const breaks = (messages: readonly KvWatchMessage[], scope = ALL): void => assert.throws(() => check(scope, messages), WatchBroken)

it('T13: watches of the same history, whole or in part, with and without previous values, are accepted', () => {
  check(ALL, [progress(0), ...HISTORY])
  check({ prefix: 'b', previousValues: true }, [progress(0), eventsAt(2, put(B2)), eventsAt(3, put(item('b', 4, 3, B2), B2))])
  check({ prefix: 'a', previousValues: false }, [progress(0), eventsAt(1, put(A1)), progress(2), eventsAt(3, put(A3))])
})

it('T13: a duplicate or out-of-order revision is detected', () => {
  breaks([eventsAt(1, put(A1)), eventsAt(1, put(A1))])
  breaks([...HISTORY.slice(0, 2), eventsAt(1, put(A1))])
})

it('T13: a gap is found, also below a bookmark and in a part of the keys', () => {
  breaks([eventsAt(1, put(A1)), HISTORY[2] as KvWatchMessage])
  breaks([eventsAt(1, put(A1)), progress(2)])
  breaks([progress(2)], { prefix: 'b', previousValues: true })
})

it('T13: half of a revision is found', () => {
  breaks([...HISTORY.slice(0, 2), eventsAt(3, put(A3, A1))])
})

it('T13: a wrong previous value is detected', () => {
  const checker = new WatchChecker()
  const watch = checker.watch('first', ALL, 1)
  watch.tell(eventsAt(1, put(A1)))
  assert.throws(() => watch.tell(eventsAt(2, put(item('a', 2, 2, A1), item('a', 7, 1)))), WatchBroken)
})

it('T13: an event that does not follow from the one before is found', () => {
  const checker = new WatchChecker()
  const watch = checker.watch('first', ALL, 1)
  watch.tell(eventsAt(1, put(A1)))
  assert.throws(() => watch.tell(eventsAt(2, put(item('a', 2, 2), A1))), WatchBroken)
})

it('T13: keys outside the watched range are detected', () => {
  breaks([eventsAt(2, put(B2))], { prefix: 'a', previousValues: true })
})

it('T13: two watches that disagree on a revision are detected', () => {
  breaks([eventsAt(1, put(item('a', 9, 1)))])
})

it('T13: a watch with undelivered events is incomplete', () => {
  const checker = new WatchChecker()
  const first = checker.watch('first', ALL, 1)
  const second = checker.watch('second', { prefix: 'b', previousValues: true }, undefined)
  for (const message of HISTORY) first.tell(message)
  assert.equal(checker.isComplete(3), false)
  second.tell(progress(0))
  second.tell(eventsAt(2, put(B2)))
  assert.equal(checker.isComplete(3), false)
  second.tell(eventsAt(3, put(item('b', 4, 3, B2), B2)))
  assert.equal(checker.isComplete(3), true)
  assert.equal(checker.isComplete(4), false)
})
