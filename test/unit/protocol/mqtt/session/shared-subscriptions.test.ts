// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SharedSubscriptions } from '../../../../../src/protocol/mqtt/session/shared-subscriptions.ts'
import { HeldPackets } from '../../../../../src/protocol/mqtt/window/held-packets.ts'
import { OutboundWindow } from '../../../../../src/protocol/mqtt/window/outbound-window.ts'
import { HandClock } from '../../../hand-clock.ts'

const LOG = 0
const GROUP = 1

test('a lost group withdraws its unsent QoS 2 messages, except those that the session has begun to save', () => {
  const outbound = new OutboundWindow(10)
  const held = new HeldPackets(new HandClock(), { commit: () => new Promise(() => {}) } as never)
  const shared = new SharedSubscriptions({ held, outbound, isOnDisk: true, cursors: { mark() {} }, sample: { forget() {} } } as never)
  const hold = (position: number) => {
    const packetId = outbound.push(LOG, position, 2, GROUP)
    held.add(Buffer.of(position), packetId)
    return { packetId, position, qos: 2 } as const
  }
  const saved = hold(0)
  const cursors = [{ log: LOG, next: 1, inFlight: [saved] }]
  assert.equal(shared.beginWrite(cursors as never), true)
  const unsaved = hold(1)

  shared.withdraw(GROUP)

  assert.deepEqual([outbound.qos(saved.packetId), outbound.qos(unsaved.packetId)], [2, 0])
  assert.equal(shared.beginWrite(cursors as never), false, 'cursors from before a withdrawal are captured again')
})
