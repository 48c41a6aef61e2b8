// SPDX-License-Identifier: Apache-2.0
// Heartbeats to a leader that is overloaded, and then unreachable.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { HeartbeatSender } from '../../../../src/meta/controller/heartbeat-sender.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'

for (const replyMs of [1_200, 3_500]) {
  it(`replies that take ${replyMs} ms keep the contact, which still ends before the leader can fence the broker`, async () => {
    const clock = new ManualClock()
    const leader = { isReachable: true, lastHeardMs: 0 }
    const unary = (_node: number, _method: string, request: Buffer, timeoutMs: number) =>
      new Promise<Buffer>((resolve, reject) => {
        clock.after(timeoutMs, () => reject(new PlatformError(ERROR_CODES.unreachable, 'no reply')))
        if (!leader.isReachable) return
        leader.lastHeardMs = clock.monotonic()
        clock.after(replyMs, () => resolve(request))
      })
    const sender = new HeartbeatSender(
      clock,
      { unary },
      { self: 2, leader: () => 1, others: () => [1], isHung: () => false },
      { onHeartbeat: async () => {} },
    )
    const passSecond = async (check = () => {}) => {
      void sender.beat({ node: 2, bootEpoch: 1 })
      for (let step = 0; step < 10; step++) {
        clock.advance(100)
        await nextTurn()
        check()
      }
    }

    for (let second = 0; second < 30; second++) await passSecond(() => assert.equal(sender.isLost, false))
    leader.isReachable = false
    while (clock.monotonic() < leader.lastHeardMs + 6_000) await passSecond()
    assert.equal(sender.isCutOff, true)
  })
}
