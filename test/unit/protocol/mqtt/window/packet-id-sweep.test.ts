// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OutboundWindow } from '../../../../../src/protocol/mqtt/window/outbound-window.ts'
import { PacketIdSweep } from '../../../../../src/protocol/mqtt/window/packet-id-sweep.ts'
import { HandClock } from '../../../hand-clock.ts'

function startSweep() {
  const [clock, window] = [new HandClock(), new OutboundWindow(10)]
  window.restore({ packetId: 65_500, position: 0, order: 0, qos: 2, released: false }, 0)
  const sent: number[] = []
  const sweep = new PacketIdSweep(clock, window, { resendRelease: (packetId) => sent.push(packetId), resent() {} })
  sweep.start()
  return { clock, window, sent, sweep }
}

test('messages get only the packet ids whose release was answered, slowly and in any order', () => {
  const { clock, window, sent, sweep } = startSweep()
  const batch = [...sent]
  for (const packetId of batch.toReversed()) {
    clock.pass(5_000)
    assert.ok(sweep.isBlocking)
    sweep.completed(packetId)
  }
  for (const packetId of batch) {
    assert.deepEqual([sweep.isBlocking, window.push(0, 1, 2)], [false, packetId])
    window.finish(packetId)
  }
  assert.ok(sweep.isBlocking)
})

test('a client that never answers gets every id but those of restored exchanges', () => {
  const { clock, sent, sweep } = startSweep()
  while (clock.timerCount > 0) clock.pass(1_000)
  assert.deepEqual([sent.length, new Set(sent).size, sent.includes(65_500), sweep.isBlocking], [65_534, 65_534, false, false])
})
