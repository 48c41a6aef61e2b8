// SPDX-License-Identifier: Apache-2.0
// The timer clocks of a cluster whose wall clocks disagree. Node 1 leads.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterClock, SteadyClockSync } from '#meta'
import { ManualClock } from '../../../raft/log/manual-clock.ts'
import { createMetaNode, NOW_MS } from '../../meta-node.ts'
import { RpcMesh } from '../../rpc-mesh.ts'

const DAY_MS = 86_400_000

async function createCluster() {
  const meta = await createMetaNode()
  const mesh = new RpcMesh()
  const machines: ManualClock[] = []
  const start = async (self: number, wallMs: number, isAgreed = true) => {
    const machine = new ManualClock()
    machines.unshift(machine)
    machine.set(wallMs)
    const wall = new ClusterClock(machine, { isStandalone: false, holdMs: 0 })
    wall.restore(undefined)
    if (isAgreed) wall.agree(wallMs)
    const { duties } = meta.another(() => false, wall).defaultTenant
    await new SteadyClockSync(wall, duties, mesh.endpoint(self), { self, leader: () => 1 }).start()
    return { wall, timers: duties.clock }
  }
  const pass = async (seconds: number): Promise<void> => {
    for (let left = seconds; left > 0; left--) {
      for (const machine of machines) machine.advance(1_000)
      await meta.idle()
    }
  }
  return { start, pass }
}

test("a node adopts the leader's timer clock before it serves, whatever its own wall time", async () => {
  const { start } = await createCluster()
  const nodes = [await start(1, NOW_MS), await start(2, NOW_MS + 8_000), await start(3, NOW_MS - DAY_MS, false)]
  for (const { timers } of nodes) assert.equal(timers.now(), NOW_MS)
})

test('a leader that has just started adopts the clock that was already running', async () => {
  const { start, pass } = await createCluster()
  const running = await start(2, NOW_MS)
  await pass(4)
  const leader = await start(1, NOW_MS + 12_000)
  await pass(2)
  assert.deepEqual([leader.timers.now(), running.timers.now()], [NOW_MS + 6_000, NOW_MS + 6_000])
})

test("a step of the cluster's wall time moves no timer, and stored times are shown in the new wall time", async () => {
  const { start, pass } = await createCluster()
  const { wall, timers } = await start(1, NOW_MS)
  wall.agree(NOW_MS + DAY_MS)
  await pass(2)
  assert.deepEqual([timers.now(), timers.toWallTime(NOW_MS)], [NOW_MS + 2_000, NOW_MS + DAY_MS])
})

test('a wall time that the cluster never confirmed is corrected, not kept as an offset', async () => {
  const { start, pass } = await createCluster()
  const { wall, timers } = await start(1, NOW_MS + DAY_MS, false)
  wall.agree(NOW_MS)
  await pass(2)
  assert.deepEqual([timers.now(), timers.toWallTime(NOW_MS)], [NOW_MS + 2_000, NOW_MS])
})
