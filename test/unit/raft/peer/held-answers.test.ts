// SPDX-License-Identifier: Apache-2.0
// Which acknowledgements are sent immediately, and which are batched.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONF_NONE, type Message } from '../../../../src/raft/core/message.ts'
import { acknowledgement } from '../../../../src/raft/core/response.ts'
import { GroupPeers } from '../../../../src/raft/peer/group-peers.ts'
import { PeerHub } from '../../../../src/raft/peer/peer-hub.ts'
import { PendingProposals } from '../../../../src/raft/pending-proposals.ts'
import { ReadWaiters } from '../../../../src/raft/read-waiters.ts'
import { decodeFrame } from '../../../../src/raft/wire/message-codec.ts'
import { HandClock } from '../../hand-clock.ts'
import { fakePorts, RecordingMachine, settled } from '../fakes.ts'
import { Wire } from '../raft-cluster.ts'

const CONF = { ...CONF_NONE, voters: [1, 2, 3], learners: [4] }

/** A replica on `node`, whose leader is node 1. */
async function replicaOn(node: number) {
  const clock = new HandClock()
  const frames: string[] = []
  const nameOf = (message: Message): string => (message.kind === 'appendResponse' ? String(message.index) : message.kind)
  const send = (to: number, _traffic: string, frame: Buffer): void => {
    const names = decodeFrame(frame, node, to).map((one) => (one.kind === 'consensus' ? nameOf(one.message) : one.kind))
    frames.push(names.join(' '))
  }
  const hub = new PeerHub({
    diskQuota: undefined,
    diskHealth: undefined,
    ...fakePorts().ports,
    clock,
    electionTicks: 10,
    isInitial: () => true,
    nodeId: node,
    transport: { ...new Wire().transport(node), send },
  })
  await hub.start()
  const machine = new RecordingMachine()
  const waiters = { proposals: new PendingProposals(), reads: new ReadWaiters() }
  const peers = new GroupPeers({
    group: 1,
    machine,
    link: hub.link(1, machine),
    ...waiters,
    responseTicks: 3,
    requestsMax: 9,
    random: () => 1,
  })
  const say = async (message: Message): Promise<void> => {
    peers.send(message, CONF)
    await settled()
  }
  return { clock, frames, say, acknowledge: (index: number, term = 1) => say(acknowledgement(node, 1, term, index, 0)) }
}

test('a voter acknowledges new entries immediately, and piggybacks repeated acks on the next frame', async () => {
  const { frames, acknowledge } = await replicaOn(2)
  for (const index of [5, 5, 6, 6]) await acknowledge(index)
  await acknowledge(6, 2)
  assert.deepEqual(frames, ['5', '5 6', '6 6'])
})

test('acknowledgements of a learner leave together after 20 ms, or with any other message', async () => {
  const { clock, frames, acknowledge, say } = await replicaOn(4)
  for (const index of [5, 6, 7]) await acknowledge(index)
  assert.deepEqual(frames, [])
  clock.pass(20)
  await acknowledge(8)
  await say({ kind: 'heartbeatResponse', from: 4, to: 1, term: 1, readRound: 0 })
  clock.pass(20)
  assert.deepEqual(frames, ['5 6 7', '8 heartbeatResponse'])
})

test('a learner answers before the window of its leader is full', async () => {
  const { frames, acknowledge } = await replicaOn(4)
  for (let index = 1; index < 64; index++) await acknowledge(index)
  assert.equal(frames.length, 1)
})
