// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RetainedWrites } from '../../../../src/messaging/producer/retained-writes.ts'

test('MQTT-3.3.1-9 a subscriber waits for earlier retained writes in any completion order, but not for later ones', async () => {
  const writes = new RetainedWrites()
  assert.equal(writes.settled(), undefined, 'nothing to wait for')
  const notified: string[] = []
  const wait = (name: string) => void writes.settled()?.then(() => notified.push(name))
  const notifiedNow = async () => {
    await new Promise(setImmediate)
    return notified.splice(0)
  }
  const [first, second] = [writes.begin(), writes.begin()]
  wait('a')
  const third = writes.begin()
  wait('b')
  writes.settle(second)
  assert.deepEqual(await notifiedNow(), [])
  writes.settle(third)
  assert.deepEqual(await notifiedNow(), [])
  const fourth = writes.begin()
  writes.settle(first)
  assert.deepEqual(await notifiedNow(), ['a', 'b'])
  wait('c')
  writes.settle(fourth)
  assert.deepEqual(await notifiedNow(), ['c'])
  assert.equal(writes.settled(), undefined)
})
