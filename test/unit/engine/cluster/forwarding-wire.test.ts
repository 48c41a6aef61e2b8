// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  confirmedChange,
  decodeForwarderFrame,
  decodeSubscriberFrame,
  encodeChange,
  encodeConfirmation,
} from '../../../../src/engine/cluster/forwarding-wire.ts'

test('a confirmation names its filter change, also when the numbers pass 2^31 and 2^32', () => {
  for (const boundary of [3, 2 ** 31, 2 ** 32, 2 ** 33])
    for (let change = boundary - 2; change <= boundary + 2; change++) {
      const received = decodeSubscriberFrame(encodeChange({ kind: 'adds', change, filters: ['a'] }))
      assert.ok('filters' in received)
      const confirmation = decodeForwarderFrame(encodeConfirmation(received.change))
      assert.ok(confirmation.kind === 'wanted')
      assert.equal(confirmedChange(confirmation.change, boundary + 2), change)
    }
})
