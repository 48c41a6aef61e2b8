// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OutboundWindow } from '../../../../../src/protocol/mqtt/window/outbound-window.ts'
import { PacketIdSweep, RESTORED_PACKET_ID_MAX } from '../../../../../src/protocol/mqtt/window/packet-id-sweep.ts'
import { HandClock } from '../../../hand-clock.ts'

function startSweep() {
  const [clock, window] = [new HandClock(), new OutboundWindow(1024, RESTORED_PACKET_ID_MAX)]
  for (const packetId of [7, 40_000]) window.restore({ packetId, position: 0, order: 0, qos: 2, released: false }, 0)
  const sent: number[] = []
  const sweep = new PacketIdSweep(clock, window, { resendRelease: (packetId) => sent.push(packetId), resent() {} })
  sweep.start()
  return { clock, window, sent, sweep }
}

test('messages wait for the answers, and then get only released packet ids', () => {
  const { window, sent, sweep } = startSweep()
  assert.ok(!sent.includes(7))
  for (const packetId of sent.toReversed()) assert.ok(sweep.isBlocking && sweep.takeAnswer(packetId))
  assert.ok(!sweep.isBlocking)
  for (let lap = 0; lap < 3; lap++) {
    const used: number[] = []
    while (!window.full) used.push(window.push(1, 1, 2))
    assert.equal(used.length, RESTORED_PACKET_ID_MAX - 2)
    for (const packetId of used) assert.ok(sent.includes(packetId) && window.finish(packetId) === 1)
  }
})

test('a silent client gets its messages after a while, and may still answer once', () => {
  const { clock, sweep } = startSweep()
  clock.pass(5_000)
  assert.deepEqual([sweep.isBlocking, sweep.takeAnswer(1), sweep.takeAnswer(1)], [false, true, false])
})
