// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import type { BrokerNode } from '../../sim/cluster/broker/broker-cluster.ts'
import { LeftoverChecker } from '../../sim/replica/leftover-checker.ts'
import { World } from '../../sim/world/world.ts'

const META_GROUP = 256

/** A node that has hosted a group, and keeps its state without a deletion marker. */
async function setUp() {
  const world = new World({ seed: 1 })
  const stored = new Map([[new GroupKeys(META_GROUP).applied.toString('latin1'), Buffer.of(1)]])
  const node = { id: 1, serving: true, paths: [], stored, program: { host: { replicas: new Map([[META_GROUP, {}]]) } } }
  new LeftoverChecker(world, () => [node as unknown as BrokerNode])
  await world.runFor(5_000)
  return { world, node }
}

it('a process that drops a replica must have marked its state for deletion', async () => {
  const { world, node } = await setUp()
  node.program.host.replicas.clear()
  await assert.rejects(world.runFor(200), /stores state of group 256/)
})

it('a restarted node has a short time to mark a replica that moved away while it was down', async () => {
  const { world, node } = await setUp()
  node.program = { host: { replicas: new Map() } }
  await world.runFor(1_000)
  await assert.rejects(world.runFor(2_000), /stores state of group 256/)
})
