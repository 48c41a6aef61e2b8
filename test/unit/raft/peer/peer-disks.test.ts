// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfState } from '../../../../src/raft/core/message.ts'
import { PeerDisks } from '../../../../src/raft/peer/peer-disks.ts'
import { fakePorts } from '../fakes.ts'

const confOf = (voters: readonly number[], learners: readonly number[] = []): ConfState => ({
  voters,
  learners,
  outgoing: [],
  learnersNext: [],
})

/** Node 1 is meta-only, and 2 to 4 are engines. */
function setUp() {
  const root = confOf([1], [2, 3, 4])
  const sent: string[] = []
  const nodes = [1, 2, 3, 4].map((node) => {
    const local = { latencyMs: 0, isSlow: false, isOverdue: false, isHung: false, isFull: false, isCorrupt: false }
    const disks: PeerDisks = new PeerDisks({
      node,
      local,
      logger: fakePorts().ports.logger,
      electionTicks: 10,
      confs: () => (node === 1 ? [root] : [root, confOf([2, 3, 4])]),
      send: (to, message) => {
        sent.push(message.kind)
        at(to).disks.onMessage(node, message)
      },
      onFasterPeer: () => {},
    })
    return { local, disks }
  })
  const at = (node: number) => nodes[node - 1] as (typeof nodes)[number]
  const setLatency = (node: number, latencyMs: number, isOverdue = latencyMs > 0): void =>
    void Object.assign(at(node).local, { latencyMs, isSlow: latencyMs > 0, isOverdue })
  const tick = (count = 2): void => {
    for (let done = 0; done < count; done++) for (const { disks } of nodes) disks.tick()
  }
  const setFull = (node: number, isFull: boolean): void => void Object.assign(at(node).local, { isFull })
  const corrupt = (node: number): void => void Object.assign(at(node).local, { isCorrupt: true })
  return { sent, setLatency, setFull, corrupt, tick, of: (node: number) => at(node).disks }
}

test('a slow engine yields to the other engines until it recovers, and all members know that it is slow', () => {
  const { sent, setLatency, tick, of } = setUp()
  tick()
  assert.deepEqual(sent, [])
  setLatency(2, 2_000)
  tick()
  assert.deepEqual([of(2).stall, of(2).fasterPeers], ['the disk is much slower than those of other nodes', [3, 4]])
  assert.deepEqual([of(1).isSlow(2), of(3).isSlow(2), of(3).isSlow(4)], [true, true, false])
  setLatency(2, 0)
  tick(21)
  assert.deepEqual([of(2).stall, of(2).fasterPeers, of(3).isSlow(2), of(3).timeoutFactor], [undefined, [], false, 1])
})

test('if all engines are slow none is stalled, even beside a fast meta node or when it is the last to recover', () => {
  const { setLatency, tick, of } = setUp()
  for (const engine of [2, 3, 4]) setLatency(engine, 1_000 * engine)
  tick()
  assert.deepEqual([of(2).stall, of(3).stall, of(4).stall], [undefined, undefined, undefined])
  setLatency(2, 0)
  setLatency(3, 0)
  setLatency(4, 4_000, false)
  tick()
  assert.equal(of(4).stall, undefined)
})

test('requests wait longer only while they depend on a slow disk', () => {
  const { setLatency, tick, of } = setUp()
  const conf = confOf([2, 3, 4])
  setLatency(2, 2_000)
  tick()
  assert.deepEqual([of(3).timeoutFactorOf(2, conf), of(3).timeoutFactorOf(4, conf), of(2).timeoutFactorOf(4, conf)], [5, 1, 5])
  setLatency(4, 2_000)
  tick()
  assert.equal(of(3).timeoutFactorOf(3, conf), 5)
})

test('a full engine gives up its clients only while the others form a quorum with space', () => {
  const { setFull, tick, of } = setUp()
  const stateOf = (node: number) => [of(node).stall, of(node).isHung, of(node).fasterPeers]
  const FULL = 'the disk is full while other nodes have space'
  setFull(2, true)
  tick()
  assert.deepEqual(stateOf(2), [FULL, true, [3, 4]])
  assert.equal(of(3).isSlow(2), true)
  setFull(3, true)
  tick()
  for (const node of [2, 3]) assert.deepEqual(stateOf(node), [undefined, false, [4]])
  setFull(2, false)
  tick()
  assert.deepEqual(stateOf(2), [undefined, false, []])
  assert.deepEqual(stateOf(3), [FULL, true, [2, 4]])
})

test('an engine with a corrupt table hands over to the healthy ones, which give it no group', () => {
  const { corrupt, tick, of } = setUp()
  corrupt(2)
  corrupt(3)
  tick()
  assert.deepEqual([of(2).fasterPeers, of(2).isHung, of(4).isSlow(2)], [[4], false, true])
})

test('a slow engine does not hand over to full ones', () => {
  const { setLatency, setFull, tick, of } = setUp()
  for (const node of [3, 4]) setFull(node, true)
  setLatency(2, 60_000)
  tick()
  assert.deepEqual([of(2).stall, of(2).fasterPeers], [undefined, []])
})
