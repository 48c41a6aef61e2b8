// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallWindow } from '../../../../src/protocol/rocketmq/connection/call-window.ts'
import { HandClock } from '../../hand-clock.ts'

test('the call window stays small under pressure, and then grows back', () => {
  const clock = new HandClock()
  const announced: number[] = []
  const window = new CallWindow(clock, (calls) => announced.push(calls))
  for (let second = 0; second < 10; second++) {
    if (second < 2) for (let call = 0; call < 100; call++) window.onPressure()
    clock.pass(1_000)
  }
  assert.deepEqual(announced, [32, 32, 32, 64, 128, 256, 512, 1024])
})
