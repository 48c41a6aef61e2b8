// SPDX-License-Identifier: Apache-2.0
// A PUBLISH waits for earlier subscription changes, within a time limit and a buffer limit.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { PublishHold } from '../../../../../src/protocol/mqtt/connection/publish-hold.ts'
import { bytesOf, connected, packet, text } from '../codec/recorder.ts'

const SUBSCRIBE = bytesOf(packet(0x82, '0001', text('t'), '00'))
const PUBLISH = bytesOf(packet(0x30, text('t')))

/** The client has subscribed and published three times in turn. */
function alternating() {
  const recorder = connected(4)
  const state = { settle: () => {}, expire: () => {}, isTimerSet: true, isOver: false }
  const after = (_delayMs: number, fire: () => void) => {
    state.expire = fire
    return {
      cancel: () => {
        state.isTimerSet = false
      },
    }
  }
  const settled = () =>
    new Promise<void>((resolve) => {
      state.settle = resolve
    })
  const hold = new PublishHold({ after }, recorder.reader, { settled }, (isOver) => {
    state.isOver = isOver
  })
  recorder.after = ({ call }) => call === 'subscribe' && hold.changed()
  recorder.reader.push(Buffer.concat([SUBSCRIBE, PUBLISH, SUBSCRIBE, PUBLISH, SUBSCRIBE, PUBLISH]))
  return { hold, state, packetCount: () => recorder.calls.length }
}

test('D-576 each PUBLISH is released once the preceding subscription change completes, and the last change ends the hold', async () => {
  const { state, packetCount } = alternating()
  const counts = [packetCount()]
  while (!state.isOver) {
    state.settle()
    await turn()
    counts.push(packetCount())
  }
  assert.deepEqual([counts, state.isTimerSet], [[1, 3, 5, 6], false])
})

test('D-576 after the hold times out, no PUBLISH waits for later changes either', () => {
  const { state, packetCount } = alternating()
  state.expire()
  assert.deepEqual([packetCount(), state.isOver], [6, false])
})

test('D-576 the hold ends when too much input is buffered', () => {
  const { hold, packetCount } = alternating()
  hold.expect(1000)
  assert.equal(packetCount(), 1)
  hold.expect(64 * 1024)
  assert.equal(packetCount(), 6)
})
