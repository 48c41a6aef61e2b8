// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WireNumbers } from '../../../../../src/messaging/share/cluster/wire-numbers.ts'

test('numbers begin again at 1 after 2^32 - 1', () => {
  const numbers = new WireNumbers(2 ** 32 - 2)
  assert.deepEqual([numbers.take(), numbers.take(), numbers.take()], [2 ** 32 - 1, 1, 2])
})
