// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlushQueue } from '../../../../src/broker/network/flush-queue.ts'
import { HandClock } from '../../hand-clock.ts'

function setUp(writeMs: number) {
  const clock = new HandClock()
  const queue = new FlushQueue(clock)
  const written: string[] = []
  const add = (name: string): void =>
    queue.add({
      flush: () => {
        clock.nowMs += writeMs
        written.push(name)
      },
    })
  return { clock, queue, written, add }
}

test('thousands of connections are flushed over several event-loop turns, once each and in order', () => {
  const { clock, written, add } = setUp(0.1)
  const names = Array.from({ length: 5000 }, (_, at) => String(at))
  for (const name of names) add(name)
  for (let before = 0; clock.endTurn(); before = written.length)
    assert.ok(written.length - before <= 256, 'one turn writes for its time only')
  assert.deepEqual(written, names)
})

test('a new flush neither waits behind a backlog of thousands nor starves it', () => {
  const { clock, written, add } = setUp(0.1)
  for (let at = 0; at < 1000; at++) add('crowd')
  clock.endTurn()
  const before = written.length
  add('bystander')
  clock.endTurn()
  assert.equal(written[before], 'bystander')
  assert.ok(written.length > before + 1)
})

test('flushing before the end of a turn defers the remainder to later turns', () => {
  const { clock, queue, written, add } = setUp(0.1)
  for (let at = 0; at < 1000; at++) add('crowd')
  queue.flush()
  assert.ok(written.length < 1000)
  while (clock.endTurn()) {
    // Drain the queue.
  }
  assert.equal(written.length, 1000)
})

test('deferred and newly queued connections share a turn equally', () => {
  const { clock, written, add } = setUp(0.02)
  for (let at = 0; at < 2000; at++) add('late')
  clock.endTurn()
  const before = written.length
  for (let at = 0; at < 2000; at++) add('new')
  clock.endTurn()
  assert.ok(written.length - before <= 384, `${written.length - before} in one turn`)
  assert.ok(written.slice(before).includes('late'))
})
