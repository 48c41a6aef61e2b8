// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListenBacklog } from '../../../../src/runtime/socket/listen-backlog.ts'
import { HandClock } from '../../hand-clock.ts'

/** The sizes that are set during and after 200 accepts. */
function sizesAt(intervalMs: number, turnsPerAccept: number): readonly number[] {
  const clock = new HandClock()
  const sizes = new Set<number>()
  const backlog = new ListenBacklog(clock, (count) => sizes.add(count))
  for (let count = 0; count < 200; count++) {
    backlog.onAccepted()
    for (let turn = 0; turn < turnsPerAccept; turn++) clock.endTurn()
    clock.pass(intervalMs)
  }
  clock.pass(3_000)
  return [...sizes]
}

test("a listen queue that never empties is limited to a second's accepts, and restored afterwards", () => {
  assert.deepEqual(sizesAt(5, 1), [200, 4096])
  assert.deepEqual(sizesAt(100, 1), [64, 4096])
})

test('a listener that keeps up is left alone, however few clients come', () => assert.deepEqual(sizesAt(100, 2), []))
