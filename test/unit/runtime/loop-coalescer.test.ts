// SPDX-License-Identifier: Apache-2.0
// Where the coalescing sleep falls among the callbacks of the real event loop.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { InputCadence } from '#base/async/coalescing'
import { LoopCoalescer } from '../../../src/runtime/loop-coalescer.ts'
import { NodeClock } from '../../../src/runtime/node-clock.ts'

async function eventsAfterInput(isEnabled: boolean): Promise<readonly string[]> {
  const events: string[] = []
  const alwaysSleep = { isActive: true, peerUrgency: 0, noteInput: () => true, endTurn: () => 0.5 }
  const clock = new NodeClock(new LoopCoalescer(alwaysSleep, (durationMs) => events.push(`sleep ${durationMs}`)))
  clock.coalescer.isEnabled = isEnabled
  clock.coalescer.noteInput(new InputCadence())
  clock.coalescer.noteInput(new InputCadence())
  clock.endOfTurn(() => {
    events.push('commit')
    clock.endOfTurn(() => {
      events.push('fan-out')
      clock.endOfJob(() => events.push('write'))
    })
  })
  for (let turn = 0; turn < 5; turn++) await nextTurn()
  return events
}

test('the loop sleeps once, after all work that the input has caused', async () => {
  assert.deepEqual(await eventsAfterInput(true), ['commit', 'fan-out', 'write', 'sleep 0.5'])
})

test('the loop never sleeps when coalescing is turned off', async () => {
  assert.deepEqual(await eventsAfterInput(false), ['commit', 'fan-out', 'write'])
})

test('under fleet traffic the loop may block twice per turn, even if it does not sleep', async () => {
  const coalescer = new LoopCoalescer({ isActive: false, peerUrgency: 0, noteInput: () => true, endTurn: () => 0 })
  coalescer.isEnabled = true
  for (let turn = 0; turn < 2; turn++) {
    assert.equal(coalescer.tryBlock(), false)
    coalescer.noteInput(new InputCadence())
    assert.deepEqual([coalescer.tryBlock(), coalescer.tryBlock(), coalescer.tryBlock()], [true, true, false])
    await nextTurn()
  }
})

test('the loop never blocks under other traffic, or when coalescing is turned off', () => {
  for (const isFleet of [false, true]) {
    const coalescer = new LoopCoalescer({ isActive: false, peerUrgency: 0, noteInput: () => isFleet, endTurn: () => 0 })
    coalescer.isEnabled = !isFleet
    coalescer.noteInput(new InputCadence())
    assert.equal(coalescer.tryBlock(), false)
  }
})
