// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GroupTicker, type TickedGroup } from '../../../../src/raft/peer/quiescence/group-ticker.ts'
import { HeartbeatReceiver } from '../../../../src/raft/peer/quiescence/heartbeat-receiver.ts'
import { HeartbeatSender } from '../../../../src/raft/peer/quiescence/heartbeat-sender.ts'
import type { NodeMessage, StandingHeartbeat } from '../../../../src/raft/wire/peer-message.ts'
import { SimRandom } from '../../../sim/world/random.ts'

test('the copy of the standing heartbeats converges after lost, duplicated and reordered messages and restarts', () => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = new SimRandom(seed)
    const expected = new Map<number, StandingHeartbeat>()
    let sender = new HeartbeatSender(1, Number.POSITIVE_INFINITY)
    let receiver = new HeartbeatReceiver(() => {})
    const sent: NodeMessage[] = [sender.tick()]
    for (let step = 2; step < 100; step++) {
      const heartbeat = { group: random.range(1, 8), term: 1, commit: step }
      if (random.chance(0.3)) {
        sender.delete(heartbeat.group)
        expected.delete(heartbeat.group)
      } else if (sender.isUp) {
        sender.set(heartbeat.group, heartbeat)
        expected.set(heartbeat.group, heartbeat)
      }
      if (random.chance(0.03)) receiver = new HeartbeatReceiver(() => {})
      if (random.chance(0.04)) {
        if (random.chance(0.5)) sender.markDown()
        else sender = new HeartbeatSender(step, Number.POSITIVE_INFINITY)
        expected.clear()
      }
      sent.push(sender.tick())
      const message = random.pick(sent.slice(random.chance(0.8) ? -3 : 0))
      if (message.kind === 'nodeHeartbeat') sent.push(receiver.receive(message))
      else sender.onResponse(message)
    }
    for (let round = 0; round < 2; round++) sender.onResponse(receiver.receive(sender.tick()))
    assert.deepEqual(receiver.heartbeats, expected, `seed ${seed}`)
    const { added, removed } = sender.tick()
    assert.deepEqual([added, removed], [[], []], `seed ${seed}`)
  }
})

test('idle leaders take turns until node heartbeats are supported, and then cost one message and no tick', () => {
  const ticks = new Array<number>(2000).fill(0)
  const groups = ticks.map(
    (_, id): TickedGroup => ({
      id,
      peers: [2],
      isIdleLeader: true,
      tick: () => void ticks.fill((ticks[id] as number) + 1, id, id + 1),
      quiesceLeader: () => ({ group: id, term: 1, commit: 1 }),
      quiesceFollower: () => false,
      leaderSilent: () => {},
    }),
  )
  const sent: NodeMessage[] = []
  const peer = new HeartbeatReceiver(() => {})
  const send = (_to: number, message: NodeMessage): void => void sent.push(message)
  const ticker = new GroupTicker({
    electionTicks: 10,
    group: (id) => groups[id],
    isInitial: (id) => id === 0,
    send,
    sendByTick: send,
    newSession: () => 1,
  })
  const tickEightTimes = (): void => {
    ticks.fill(0)
    sent.length = 0
    for (let tick = 0; tick < 8; tick++) {
      ticker.tick()
      const message = sent.at(-1)
      if (message?.kind === 'nodeHeartbeat') ticker.onMessage(2, peer.receive(message))
    }
  }
  for (const { id } of groups) ticker.wake(id)

  tickEightTimes()
  assert.deepEqual([sent.length, ticks[0], new Set(ticks.slice(1))], [0, 8, new Set([2])])

  ticker.firstQuiescentGroup = 1
  tickEightTimes()
  tickEightTimes()
  assert.deepEqual([sent.length, ticks[0], new Set(ticks.slice(1)), peer.heartbeats.size], [8, 8, new Set([0]), 1999])
})
