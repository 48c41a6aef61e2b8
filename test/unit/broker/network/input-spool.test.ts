// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IGNORING_HANDLER } from '../../../../src/broker/listener/acceptor.ts'
import { InputSpool, SpoolBudget } from '../../../../src/broker/network/input-spool.ts'
import { HandClock } from '../../hand-clock.ts'

const CHUNK_BYTES = 64 * 1024

/** The owner pauses after each chunk. */
function fillingSpool(budget = new SpoolBudget()) {
  const clock = new HandClock()
  const events: unknown[] = []
  const flow: string[] = []
  const channel = { pause: () => void flow.push('pause'), resume: () => void flow.push('resume'), setHandler: () => {} }
  const spool: InputSpool = new InputSpool(clock, budget, channel, {
    ...IGNORING_HANDLER,
    onSpooledEnd: () => {},
    onBroken: () => void events.push('broken'),
    onClose: () => void events.push('close'),
    onData: (chunk) => {
      events.push(chunk[0])
      spool.pause()
    },
  })
  spool.fill()
  const takeEvents = (): readonly unknown[] => (clock.endTurn() ? takeEvents() : events.splice(0))
  return { spool, takeEvents, isReading: () => flow.at(-1) === 'resume' }
}

test('a spool copies its chunks, replays them at the pace of its owner, and reports the close last', () => {
  const { spool, takeEvents } = fillingSpool()
  const borrowed = Buffer.alloc(CHUNK_BYTES)
  for (const value of [1, 2]) spool.onData(borrowed.fill(value))
  spool.onClose(new Error('reset'))
  assert.deepEqual(takeEvents(), ['broken'])
  spool.resume()
  assert.deepEqual(takeEvents(), [1])
  spool.resume()
  assert.deepEqual(takeEvents(), [2, 'close'])
})

test('spools share a budget, and return it when they are discarded', () => {
  const budget = new SpoolBudget()
  const totalBytes = budget.freeBytes
  const clients = Array.from({ length: 8 }, () => fillingSpool(budget))
  for (const { spool, isReading } of clients) while (isReading()) spool.onData(Buffer.alloc(CHUNK_BYTES))
  assert.ok(budget.freeBytes > 0 && clients.every(({ spool }) => spool.bytes > CHUNK_BYTES))
  for (const { spool, takeEvents } of clients) {
    spool.onClose(undefined)
    spool.discard()
    assert.deepEqual(takeEvents(), ['broken', 'close'])
  }
  assert.equal(budget.freeBytes, totalBytes)
})
